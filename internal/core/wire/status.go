package wire

// StatusRequest asks a node, not a shard, about itself.
type StatusRequest struct {
	// Topic is what to tell, and Query its parameters. The empty topic is the node's status.
	Topic string
	Query []byte
}

// StatusResponse answers a StatusRequest. A status is the JSON of GET /v1/status.
type StatusResponse struct {
	// Topic is that of the request, if the node knows it.
	Topic string
	Data  []byte
}

const (
	statusData  = 1<<2 | kindBytes
	statusTopic = 2<<2 | kindBytes
)

// appendStatus appends the fields of a request or a response.
func appendStatus(buf []byte, topic string, data []byte) []byte {
	return appendEnd(appendString(appendBytes(buf, statusData, data), statusTopic, topic))
}

func (r *reader) status() (topic string, data []byte) {
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case statusData:
			data = r.bytes()
		case statusTopic:
			topic = r.string()
		default:
			r.skip(tag)
		}
	}
	return topic, data
}
