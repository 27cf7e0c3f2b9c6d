# Differences between Trivet and the cluster that the test expects

- reason: Trivet does not implement the deprecated Recycle policy.
  cause: not in phase Available
  tests:
    - PersistentVolumes NFS when invoking the Recycle reclaim policy

# Limits of the test machine

- reason: The kernel has no NFS, and there is no working stand-in for the NFS server's image.
  cause: Expected Pod to be in .*"Running".*nfs-server
  tests:
    - PersistentVolumes NFS with
    - PersistentVolumes NFS when invoking the Recycle reclaim policy
