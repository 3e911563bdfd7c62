package httpclient

import (
	"encoding/json"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// page decodes a page of a list, which is etcd's RangeResponse. Its keys and values share the body.
// Nodes of release 0.4 send JSON, whatever is asked for.
func (r *reply) page() (kv.RangeResponse, error) {
	if r.header.Get("Content-Type") != kvjson.ProtobufType {
		var j kvjson.Page
		if err := json.Unmarshal(r.body, &j); err != nil {
			return kv.RangeResponse{}, err
		}
		return j.Decode()
	}
	var page kv.RangeResponse
	err := eachField(r.body, func(field protowire.Number, number int64, bytes []byte) (err error) {
		switch field {
		case 2:
			page.KVs = append(page.KVs, kv.KeyValue{})
			err = decodePair(bytes, &page.KVs[len(page.KVs)-1])
		case 3:
			page.More = number != 0
		case 4:
			page.Count = number
		}
		return err
	})
	return page, err
}

// decodePair decodes etcd's KeyValue.
func decodePair(message []byte, pair *kv.KeyValue) error {
	return eachField(message, func(field protowire.Number, number int64, bytes []byte) error {
		switch field {
		case 1:
			pair.Key = bytes
		case 2:
			pair.CreateRevision = kv.Revision(number)
		case 3:
			pair.ModRevision = kv.Revision(number)
		case 4:
			pair.Version = number
		case 5:
			pair.Value = bytes
		case 6:
			pair.Lease = kv.LeaseID(number)
		}
		return nil
	})
}

// eachField visits the fields of a protobuf message. Unlike proto.Unmarshal, it copies no bytes.
func eachField(
	message []byte, visit func(field protowire.Number, number int64, bytes []byte) error,
) error {
	for len(message) > 0 {
		field, kind, n := protowire.ConsumeTag(message)
		if n < 0 {
			return protowire.ParseError(n)
		}
		var number uint64
		var bytes []byte
		switch message = message[n:]; kind {
		case protowire.VarintType:
			number, n = protowire.ConsumeVarint(message)
		case protowire.BytesType:
			bytes, n = protowire.ConsumeBytes(message)
		default:
			n = protowire.ConsumeFieldValue(field, kind, message)
		}
		if n < 0 {
			return protowire.ParseError(n)
		}
		if err := visit(field, int64(number), slices.Clip(bytes)); err != nil {
			return err
		}
		message = message[n:]
	}
	return nil
}
