package kv

// Holder is what a caller holds of one node, or of several.
type Holder struct {
	// Name is that of a tenant, a user, a certificate or an address, after that word.
	Name           string `json:"name"`
	Requests       int64  `json:"requests"`
	RequestBytes   int64  `json:"request_bytes"`
	AnswerBytes    int64  `json:"answer_bytes"`
	EventBytes     int64  `json:"event_bytes"`
	Connections    int64  `json:"connections"`
	Streams        int64  `json:"streams"`
	Watches        int64  `json:"watches"`
	Leases         int64  `json:"leases"`
	PasswordChecks int64  `json:"password_checks"`
	Jobs           int64  `json:"jobs"`
	Files          int64  `json:"temporary_files"`
	// Waiting counts its requests and streams that wait for any of these.
	Waiting int64 `json:"waiting"`
}

// Add adds what the caller holds of another node.
func (h *Holder) Add(o Holder) {
	h.Requests += o.Requests
	h.RequestBytes += o.RequestBytes
	h.AnswerBytes += o.AnswerBytes
	h.EventBytes += o.EventBytes
	h.Connections += o.Connections
	h.Streams += o.Streams
	h.Watches += o.Watches
	h.Leases += o.Leases
	h.PasswordChecks += o.PasswordChecks
	h.Jobs += o.Jobs
	h.Files += o.Files
	h.Waiting += o.Waiting
}

// Memory is roughly the bytes that all of it takes.
func (h *Holder) Memory() int64 {
	return h.RequestBytes + h.AnswerBytes + h.EventBytes +
		(h.Requests+h.Connections+h.Streams+h.Waiting)<<15 +
		h.Watches<<11 + h.Leases<<8 + (h.Jobs+h.Files)<<20
}
