package wire

import (
	"math"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	greetingNode     = 1<<2 | kindStruct
	greetingRole     = 2<<2 | kindUint
	greetingReply    = 3<<2 | kindUint
	greetingKnown    = 4<<2 | kindUint
	greetingLevel    = 5<<2 | kindUint
	greetingFounders = 6<<2 | kindUint
	greetingFork     = 7<<2 | kindBytes
	greetingStamp    = 8<<2 | kindUint
	greetingEcho     = 9<<2 | kindUint
)

func appendGreeting(buf []byte, g *Greeting) []byte {
	buf = appendNode(append(buf, greetingNode), &g.Node)
	buf = appendUint(buf, greetingRole, uint64(g.Role))
	buf = appendBool(buf, greetingReply, g.Reply)
	buf = appendUint(buf, greetingKnown, uint64(g.Known))
	buf = appendUint(buf, greetingLevel, uint64(g.Level))
	buf = appendUint(buf, greetingFounders, uint64(g.FoundersLevel))
	buf = appendString(buf, greetingFork, g.Fork)
	buf = appendUint(buf, greetingStamp, uint64(g.Stamp))
	buf = appendUint(buf, greetingEcho, uint64(g.Echo))
	return appendEnd(buf)
}

func (r *reader) greeting() *Greeting {
	out := new(Greeting)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case greetingNode:
			out.Node = r.node()
		case greetingRole:
			out.Role = Role(r.uintMax(uint64(RoleReplacement)))
		case greetingReply:
			out.Reply = r.bool()
		case greetingKnown:
			out.Known = kv.Incarnation(r.uint())
		case greetingLevel:
			out.Level = Level(r.uintMax(math.MaxUint8))
		case greetingFounders:
			out.FoundersLevel = Level(r.uintMax(math.MaxUint8))
		case greetingFork:
			out.Fork = r.string()
		case greetingStamp:
			out.Stamp = Instant(r.uint())
		case greetingEcho:
			out.Echo = Instant(r.uint())
		default:
			r.skip(tag)
		}
	}
	return out
}
