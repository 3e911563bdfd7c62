package wire

import (
	"math"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	nodeID          = 1<<2 | kindUint
	nodeIncarnation = 2<<2 | kindUint
	nodeName        = 3<<2 | kindBytes
	nodePeer        = 4<<2 | kindBytes
	nodeClient      = 5<<2 | kindBytes
	nodeProcess     = 6<<2 | kindUint
	nodeMoreClients = 7<<2 | kindBytes
)

const (
	helloCluster   = 1<<2 | kindUint
	helloNode      = 2<<2 | kindStruct
	helloTo        = 3<<2 | kindUint
	helloPurpose   = 4<<2 | kindUint
	helloFormatMin = 5<<2 | kindUint
	helloFormatMax = 6<<2 | kindUint
	helloOrigin    = 7<<2 | kindBytes
	helloOnward    = 8<<2 | kindUint
	helloRecovered = 9<<2 | kindBytes
	helloUnnamed   = 10<<2 | kindUint
	helloApart     = 11<<2 | kindUint
	helloFounding  = 12<<2 | kindBytes
	helloExpands   = 13<<2 | kindUint
	helloZone      = 14<<2 | kindBytes
)

// Purpose is the purpose of a connection.
type Purpose uint8

// The purposes of a connection.
const (
	// ForMessages: the dialer sends batches of messages, for as long as the
	// connection lasts.
	ForMessages Purpose = 1
	// ForSnapshot: the dialer streams one snapshot.
	ForSnapshot Purpose = 2
	// ForRelay: the dialer can't reach Onward. After the handshake, the receiver relays
	// all data between the two, beginning with their own handshake.
	ForRelay Purpose = 3
	// ForJoin: the dialer belongs to no cluster yet, and asks how to join this one.
	ForJoin Purpose = 4
	// ForCluster: the dialer only asks which cluster the receiver belongs to.
	ForCluster Purpose = 5
	// ForHeartbeats: like ForMessages, for heartbeats and other urgent messages.
	ForHeartbeats Purpose = 6
	// ForTakeover: the dialer takes over etcd's data, and asks one question about the receiver's.
	ForTakeover Purpose = 7
)

// Formats is the range of data formats, both ends included, that a node accepts from
// other nodes.
type Formats struct {
	Min, Max uint32
}

// Overlaps reports whether some format lies in both ranges.
func (f Formats) Overlaps(o Formats) bool { return f.Min <= o.Max && o.Min <= f.Max }

// Hello is how a node introduces itself at the start of a connection.
type Hello struct {
	Cluster kv.ClusterID
	Node    Node
	// To is the node that the sender expects at the other end.
	To      kv.NodeID
	Purpose Purpose
	Formats Formats
	// Origin describes the backup from which the cluster was restored, if any, for
	// nodes of other clusters.
	Origin string
	// Onward is the target of a connection ForRelay.
	Onward kv.NodeID
	// Recovered lists the shards that the sender recovered without the receiver
	// (member.Recovered).
	Recovered string
	// Unnamed, in a ForJoin hello, means that the user has not chosen the sender's name.
	Unnamed bool
	// HeartbeatsApart, in a reply, means that the sender accepts ForHeartbeats connections.
	// It and Expands are always true, and only the previous release reads them.
	HeartbeatsApart bool
	// Founding is the sender's encoded member.Founding. It is empty if the sender has none yet.
	Founding string
	// Expands, in a reply, means that the sender accepts compressed data. Zone is then its zone.
	Expands bool
	Zone    string
}

func appendNode(buf []byte, n *Node) []byte {
	buf = appendUint(buf, nodeID, uint64(n.ID))
	buf = appendUint(buf, nodeIncarnation, uint64(n.Incarnation))
	buf = appendString(buf, nodeName, n.Name)
	buf = appendString(buf, nodePeer, n.Peer)
	buf = appendString(buf, nodeClient, n.Client)
	buf = appendUint(buf, nodeProcess, n.Process)
	buf = appendString(buf, nodeMoreClients, n.MoreClients)
	return appendEnd(buf)
}

func (r *reader) node() Node {
	var out Node
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case nodeID:
			out.ID = kv.NodeID(r.uint())
		case nodeIncarnation:
			out.Incarnation = kv.Incarnation(r.uint())
		case nodeName:
			out.Name = r.string()
		case nodePeer:
			out.Peer = r.string()
		case nodeClient:
			out.Client = r.string()
		case nodeMoreClients:
			out.MoreClients = r.string()
		case nodeProcess:
			out.Process = r.uint()
		default:
			r.skip(tag)
		}
	}
	return out
}

// AppendHello appends the encoding of h to buf.
func AppendHello(buf []byte, h *Hello) []byte {
	buf = appendUint(buf, helloCluster, uint64(h.Cluster))
	buf = appendNode(append(buf, helloNode), &h.Node)
	buf = appendUint(buf, helloTo, uint64(h.To))
	buf = appendUint(buf, helloPurpose, uint64(h.Purpose))
	buf = appendUint(buf, helloFormatMin, uint64(h.Formats.Min))
	buf = appendUint(buf, helloFormatMax, uint64(h.Formats.Max))
	buf = appendString(buf, helloOrigin, h.Origin)
	buf = appendUint(buf, helloOnward, uint64(h.Onward))
	buf = appendString(buf, helloRecovered, h.Recovered)
	buf = appendBool(buf, helloUnnamed, h.Unnamed)
	buf = appendBool(buf, helloApart, h.HeartbeatsApart)
	buf = appendString(buf, helloFounding, h.Founding)
	buf = appendBool(buf, helloExpands, h.Expands)
	buf = appendString(buf, helloZone, h.Zone)
	return appendEnd(buf)
}

// DecodeHello decodes a hello from all of data, or returns ErrMalformed. The hello does
// not alias data.
func DecodeHello(data []byte) (Hello, error) {
	var out Hello
	r := reader{buf: data}
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case helloCluster:
			out.Cluster = kv.ClusterID(r.uint())
		case helloNode:
			out.Node = r.node()
		case helloTo:
			out.To = kv.NodeID(r.uint())
		case helloPurpose:
			out.Purpose = Purpose(r.uintMax(math.MaxUint8))
		case helloFormatMin:
			out.Formats.Min = uint32(r.uintMax(math.MaxUint32))
		case helloFormatMax:
			out.Formats.Max = uint32(r.uintMax(math.MaxUint32))
		case helloOrigin:
			out.Origin = r.string()
		case helloOnward:
			out.Onward = kv.NodeID(r.uint())
		case helloRecovered:
			out.Recovered = r.string()
		case helloUnnamed:
			out.Unnamed = r.bool()
		case helloApart:
			out.HeartbeatsApart = r.bool()
		case helloFounding:
			out.Founding = r.string()
		case helloExpands:
			out.Expands = r.bool()
		case helloZone:
			out.Zone = r.string()
		default:
			r.skip(tag)
		}
	}
	r.require(len(r.buf) == 0)
	if _, err := r.finish(); err != nil {
		return Hello{}, err
	}
	return out, nil
}
