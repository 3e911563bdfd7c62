package kv

import "time"

// Certificate is the certificate that expires first among those of one kind at a node's port.
type Certificate struct {
	// Port is "client" or "peer"; Kind is "own", "dial", "intermediate" or "authority".
	Port string `json:"port"`
	Kind string `json:"kind"`
	// Name is the common name of its subject.
	Name    string    `json:"name"`
	Expires time.Time `json:"expires"`
	// Due is true if it should have been renewed by now. Like Expired, it goes by the node's clock.
	Due     bool `json:"due,omitempty"`
	Expired bool `json:"expired,omitempty"`
}
