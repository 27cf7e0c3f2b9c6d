# Describes the StorageClass "replicated" to upstream's External Storage tests. An omitted capability is false.
StorageClass: { FromExistingClassName: replicated }
SnapshotClass: { FromExistingClassName: local }
DriverInfo:
  # The driver is that of the class "local". Another name keeps the results of the two sets apart.
  Name: replicated
  # The smallest size that both file systems support.
  SupportedSizeRange: { Min: 300Mi }
  MaxFileSize: 104857600
  SupportedFsType: { ext4: {}, xfs: {} }
  SupportedMountOption: { noatime: {} }
  TopologyKeys: [kubernetes.io/hostname]
  # A class must allow a node for each copy.
  NumAllowedTopologies: 2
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
    RWX: true
    topology: true
    capacity: true
    snapshotDataSource: true
    pvcDataSource: true
    controllerExpansion: true
    nodeExpansion: true
    offlineExpansion: true
    onlineExpansion: true
