package kv

// Standby is a cluster that follows this one, as of its last poll.
type Standby struct {
	Cluster ClusterID `json:"cluster_id,string"`
	// Address is where the poll came from.
	Address    string      `json:"address"`
	State      FollowState `json:"state"`
	LagSeconds float64     `json:"lag_seconds"`
	Promotable bool        `json:"promotable"`
	// AgeSeconds is the time since the poll. Silent means that the next one is overdue.
	AgeSeconds float64 `json:"age_seconds"`
	Silent     bool    `json:"silent,omitempty"`
}
