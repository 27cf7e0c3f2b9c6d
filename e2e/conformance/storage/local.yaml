# Describes the StorageClass "local" to upstream's External Storage tests. An omitted capability is false.
StorageClass: { FromExistingClassName: local }
SnapshotClass: { FromExistingClassName: local }
DriverInfo:
  Name: local.trivet.dev
  # The smallest size that both file systems support.
  SupportedSizeRange: { Min: 300Mi }
  MaxFileSize: 104857600
  SupportedFsType: { ext4: {}, xfs: {} }
  SupportedMountOption: { noatime: {} }
  TopologyKeys: [kubernetes.io/hostname]
  StressTestOptions: { NumPods: 5, NumRestarts: 5 }
  VolumeSnapshotStressTestOptions: { NumPods: 3, NumSnapshots: 3 }
  Capabilities:
    persistence: true
    block: true
    exec: true
    fsGroup: true
    multipods: true
    readWriteOncePod: true
    capReadOnlyMany: true
    # ReadWriteMany is accepted too, but the capability RWX means access from several nodes.
    singleNodeVolume: true
    topology: true
    capacity: true
    snapshotDataSource: true
    pvcDataSource: true
    controllerExpansion: true
    nodeExpansion: true
    offlineExpansion: true
    onlineExpansion: true
