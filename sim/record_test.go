package sim

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// recordOp is an operation on the record: with data it replaces a version.
func recordOp(known uint64, data string, version uint64, answer string, err error) *Op {
	o := &Op{Err: err, Record: &RecordOp{Request: wire.RecordRequest{
		Version: known, Replace: data != "", Data: []byte(data),
	}}}
	if err == nil {
		o.Record.Response = &kv.Record{Version: version, Data: []byte(answer)}
	}
	return o
}

func TestCheckerOfRecords(t *testing.T) {
	first, second := recordOp(0, "a", 3, "", nil), recordOp(3, "b", 5, "", nil)
	perhaps := recordOp(3, "b", 0, "", kv.ErrUncertain)
	appended, tail, gap := recordOp(3, "b", 5, "", nil), recordOp(3, "", 5, "b", nil),
		recordOp(0, "", 5, "b", nil)
	appended.Record.Request.Append, tail.Record.Response.IsTail = true, true
	appended.Record.Known, tail.Record.Known = []byte("a"), []byte("a")
	for name, c := range map[string]struct {
		ops   []*Op
		sound bool
	}{
		"none":              {[]*Op{recordOp(0, "", 0, "", nil)}, true},
		"written":           {[]*Op{first, second, recordOp(0, "", 5, "b", nil)}, true},
		"known":             {[]*Op{first, recordOp(3, "", 3, "", nil)}, true},
		"old":               {[]*Op{first, second, recordOp(0, "", 3, "a", nil)}, false},
		"lost":              {[]*Op{first, recordOp(0, "", 0, "", nil)}, false},
		"of nobody":         {[]*Op{first, recordOp(0, "", 4, "c", nil)}, false},
		"another version":   {[]*Op{first, recordOp(0, "", 4, "a", nil)}, false},
		"replaced twice":    {[]*Op{first, second, recordOp(3, "c", 7, "", nil)}, false},
		"replaced backward": {[]*Op{recordOp(7, "c", 7, "", nil)}, false},
		"perhaps":           {[]*Op{first, perhaps, recordOp(0, "", 5, "b", nil)}, true},
		"perhaps not":       {[]*Op{first, perhaps, recordOp(0, "", 3, "a", nil)}, true},
		"appended":          {[]*Op{first, appended, recordOp(0, "", 5, "ab", nil), tail}, true},
		"only the tail":     {[]*Op{first, appended, gap}, false},
		"refused": {
			[]*Op{recordOp(0, "a", 0, "", kv.ErrConflict), recordOp(0, "", 3, "a", nil)}, false,
		},
	} {
		h := &History{}
		for _, op := range c.ops {
			h.record(op, 0)
		}
		if err := h.Check(false); (err == nil) != c.sound {
			t.Errorf("%s: %v", name, err)
		}
	}
}
