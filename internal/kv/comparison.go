package kv

// Comparison is the result of comparing all replicas, and of reading all nodes' files.
type Comparison struct {
	// Shards and Nodes count those that were to be checked.
	Shards int `json:"shards"`
	Nodes  int `json:"nodes"`
	// Problems has a clause for whatever is wrong, or could not be checked. It is not nil.
	Problems []string `json:"problems"`
}

// SetAside describes the replicas that a node has saved because they differed from the majority.
type SetAside struct {
	Replicas int    `json:"replicas"`
	Folder   string `json:"folder"`
	// Directory is the last whole data directory that was set aside for its history, if any.
	Directory string `json:"directory,omitempty"`
}
