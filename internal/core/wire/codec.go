package wire

import "math"

const (
	messageRaft       = 1<<2 | kindStruct
	messageRequest    = 2<<2 | kindStruct
	messageResponse   = 3<<2 | kindStruct
	messageGreeting   = 4<<2 | kindStruct
	messageHeartbeats = 5<<2 | kindStruct

	messageSenderLog      = 6<<2 | kindUint
	messageSenderWrites   = 7<<2 | kindUint
	messageReceiverLog    = 8<<2 | kindUint
	messageReceiverWrites = 9<<2 | kindUint
	messageSenderEarly    = 10<<2 | kindUint
	messageReceiverEarly  = 11<<2 | kindUint
)

// AppendMessage appends the encoding of m to buf. Exactly one pointer of m is set, and a
// raft message has a type for which Travels is true.
func AppendMessage(buf []byte, m *Message) []byte {
	switch {
	case m.Raft != nil:
		buf = appendRaft(append(buf, messageRaft), m.Raft)
	case m.Request != nil:
		buf = appendRequest(append(buf, messageRequest), m.Request)
	case m.Response != nil:
		buf = appendResponse(append(buf, messageResponse), m.Response)
	case m.Greeting != nil:
		buf = appendGreeting(append(buf, messageGreeting), m.Greeting)
	case m.Heartbeats != nil:
		buf = appendHeartbeats(append(buf, messageHeartbeats), m.Heartbeats)
	}
	buf = appendUint(buf, messageSenderLog, uint64(m.Counts.Sender.Log))
	buf = appendUint(buf, messageSenderWrites, m.Counts.Sender.Writes)
	buf = appendUint(buf, messageReceiverLog, uint64(m.Counts.Receiver.Log))
	buf = appendUint(buf, messageReceiverWrites, m.Counts.Receiver.Writes)
	buf = appendUint(buf, messageSenderEarly, uint64(m.Counts.Sender.Early))
	buf = appendUint(buf, messageReceiverEarly, uint64(m.Counts.Receiver.Early))
	return appendEnd(buf)
}

// DecodeMessage decodes the message at the front of data and returns the rest. It
// returns ErrMalformed for anything that AppendMessage would not write, including
// unknown kinds of messages and operations; it skips unknown fields of known structs.
// All byte slices of the message alias data, and a raft message's entries share one
// allocation: a reference to one of them keeps all of them and data alive.
func DecodeMessage(data []byte) (m Message, rest []byte, err error) {
	r := reader{buf: data}
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case messageRaft:
			m.Raft = r.raft()
			r.require(Travels(m.Raft.Msg.GetType()))
		case messageRequest:
			m.Request = new(Request)
			r.request(m.Request)
		case messageResponse:
			m.Response = new(Response)
			r.response(m.Response)
		case messageGreeting:
			m.Greeting = r.greeting()
		case messageHeartbeats:
			m.Heartbeats = r.heartbeats()
		case messageSenderLog:
			m.Counts.Sender.Log = uint32(r.uintMax(math.MaxUint32))
		case messageSenderWrites:
			m.Counts.Sender.Writes = r.uint()
		case messageReceiverLog:
			m.Counts.Receiver.Log = uint32(r.uintMax(math.MaxUint32))
		case messageReceiverWrites:
			m.Counts.Receiver.Writes = r.uint()
		case messageSenderEarly:
			m.Counts.Sender.Early = uint32(r.uintMax(math.MaxUint32))
		case messageReceiverEarly:
			m.Counts.Receiver.Early = uint32(r.uintMax(math.MaxUint32))
		default:
			r.skip(tag)
		}
	}
	r.require(exactlyOne(m.Raft != nil, m.Request != nil, m.Response != nil,
		m.Greeting != nil, m.Heartbeats != nil))
	if rest, err = r.finish(); err != nil {
		return Message{}, nil, err
	}
	return m, rest, nil
}

func exactlyOne(set ...bool) bool { return countSet(set) == 1 }
func atMostOne(set ...bool) bool  { return countSet(set) <= 1 }

func countSet(set []bool) int {
	n := 0
	for _, s := range set {
		if s {
			n++
		}
	}
	return n
}
