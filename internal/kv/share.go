package kv

// Share is what a user or a tenant may take of each node. The zero Share has weight 1 and no
// limits.
type Share struct {
	// Weight is its part of an overloaded node, relative to the weights of the others.
	Weight int64 `json:"weight,omitempty"`
	// RequestsPerSecond limits its reads, writes, lease grants and new watches.
	RequestsPerSecond int64 `json:"requests_per_second,omitempty"`
	// BytesPerSecond limits the keys and values that it writes and reads.
	BytesPerSecond int64 `json:"bytes_per_second,omitempty"`
	// Watches and Connections limit how many it has open.
	Watches     int64 `json:"watches,omitempty"`
	Connections int64 `json:"connections,omitempty"`
}

// WeightMax is the highest weight of a Share, and ShareLimitMax the highest of its limits.
const (
	WeightMax     = 1000
	ShareLimitMax = 1 << 40
)

// Check returns ErrInvalid if a field is out of range.
func (s Share) Check() error {
	for _, field := range []struct {
		name       string
		value, max int64
	}{
		{"weight", s.Weight, WeightMax},
		{"requests_per_second", s.RequestsPerSecond, ShareLimitMax},
		{"bytes_per_second", s.BytesPerSecond, ShareLimitMax},
		{"watches", s.Watches, ShareLimitMax},
		{"connections", s.Connections, ShareLimitMax},
	} {
		if field.value < 0 || field.value > field.max {
			return Invalid("%s is %d, it must be from 1 to %d, or 0 for the default",
				field.name, field.value, field.max)
		}
	}
	return nil
}
