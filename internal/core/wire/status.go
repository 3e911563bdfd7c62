package wire

// StatusRequest asks a node, not a shard, for its status.
type StatusRequest struct{}

// StatusResponse is a node's status as JSON, in the format of GET /v1/status.
type StatusResponse struct {
	Data []byte
}

const (
	statusResponseData = 1<<2 | kindBytes
)

func (r *reader) statusRequest() *StatusRequest {
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		r.skip(tag)
	}
	return new(StatusRequest)
}

func (r *reader) statusResponse() *StatusResponse {
	out := new(StatusResponse)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case statusResponseData:
			out.Data = r.bytes()
		default:
			r.skip(tag)
		}
	}
	return out
}
