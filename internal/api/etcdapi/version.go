package etcdapi

// The etcd versions that this API reports. Clients compare them: Kubernetes uses them
// to choose features.
const (
	// Version is the server's version, ClusterVersion the lowest one in the cluster,
	// StorageVersion the version of the stored data.
	Version        = "3.7.3"
	ClusterVersion = "3.7.0"
	StorageVersion = "3.7.0"
)

// previousVersion is the minor version before ClusterVersion.
const previousVersion = "3.6"
