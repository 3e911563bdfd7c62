package etcdtest

import (
	"fmt"
	"path"
	"strings"
)

// Difference is an intended difference between Miruvor's responses and etcd's.
type Difference struct {
	// Script is the name of a script of edges. Requests are prefixes of its requests
	// for which Miruvor returns Answer.
	Script   string
	Requests []string
	Answer   string
	// Why is the reason for users, in docs/reference/etcd.md.
	Why string
}

// Differences is the complete list. Those that no script can show have no requests:
// either etcd's response is random, or the random sequences avoid the case.
var Differences = []Difference{
	{
		Script: "auth_enabled", Requests: []string{`Authenticate name:"bob"`},
		Answer: "error InvalidArgument: etcdserver: authentication failed, invalid user ID or " +
			"password\n",
		Why: "etcd's error reveals that the user exists and has no password",
	},
	{
		Script: "cluster", Requests: []string{"Downgrade"},
		Answer: "error Unimplemented: method Downgrade not implemented\n",
		Why:    "the data files are not in etcd's format",
	},
	{
		Script: "cluster", Requests: []string{`Check service:"etcdserverpb.KV"`},
		Answer: "status=SERVING\n",
		Why:    "each service also reports its own health",
	},
	{
		Script: "compare", Requests: []string{`Txn compare:{key:"a" target:17`},
		Answer: "error InvalidArgument: compare target is 17, the highest is 4\n",
		Why:    "an unknown target must not count as true",
	},
	{
		Script: "compare", Requests: []string{`Txn compare:{key:"a" target:VERSION result:9`},
		Answer: "error InvalidArgument: compare result is 9, the highest is 3\n",
		Why:    "an unknown relation must not count as true",
	},
	{
		Why: "etcd 3.7 stops answering once a watch on the stream was canceled as compacted",
	},
	{
		Why: "etcd 3.7 also sends it if another watch asked for it and was served first",
	},
}

// Unmeant returns the mismatches of a script that are not among the differences. A
// difference that the script did not show is a mismatch, too.
func Unmeant(s *Script, found []Mismatch) []Mismatch {
	name := strings.TrimSuffix(path.Base(s.Name), ".txt")
	meant := map[int]bool{}
	var left []Mismatch
	for _, d := range Differences {
		for _, request := range d.Requests {
			if d.Script != name || d.covers(request, found, meant) {
				continue
			}
			left = append(left, Mismatch{
				Script: s.Name, Request: request, Got: "the answer of etcd, or another\n",
				Want: fmt.Sprintf("%s(%s)\n", d.Answer, d.Why),
			})
		}
	}
	for i, m := range found {
		if !meant[i] {
			left = append(left, m)
		}
	}
	return left
}

// covers marks the mismatches that the request explains.
func (d *Difference) covers(request string, found []Mismatch, meant map[int]bool) bool {
	covered := false
	for i, m := range found {
		if strings.HasPrefix(m.Request, request) && m.Got == d.Answer {
			meant[i], covered = true, true
		}
	}
	return covered
}
