package etcdimport

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/kv"
)

// MarkKey returns the key in the target that marks an unfinished import of the keys
// with this prefix. In a tenant with a prefix, that comes before it.
func MarkKey(prefix []byte) []byte { return append([]byte(kv.ImportMarks), prefix...) }

// isMark reports whether a key is a mark. These are neither imported nor counted as keys of the
// target.
func isMark(key []byte) bool { return bytes.Contains(key, []byte(kv.ImportMarks)) }

// mark is the checkpoint of an import.
type mark struct {
	// Source is the cluster that is imported.
	Source kv.ClusterID `json:"source,string"`
	// Revision is the source's revision that is being copied or, if Copied is set, the
	// revision up to which the target has all changes.
	Revision kv.Revision `json:"revision"`
	Copied   bool        `json:"copied"`
	// After is the last key that was copied at Revision, if not Copied.
	After []byte `json:"after,omitempty"`
	// By identifies the import that wrote the mark, and Seq the write.
	By  uint64 `json:"by,string"`
	Seq uint64 `json:"seq"`
}

func (m mark) encode() []byte {
	text, err := json.Marshal(m)
	if err != nil {
		panic(err) // numbers and bytes can always be encoded
	}
	return text
}

var errMark = errors.New("it does not say how far an import came")

func decodeMark(text []byte) (mark, error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	var m mark
	switch err := decoder.Decode(&m); {
	case err != nil:
		return mark{}, fmt.Errorf("%w: %w", errMark, err)
	case decoder.More():
		return mark{}, fmt.Errorf("%w: something follows", errMark)
	case m.Revision < 1 || m.Revision > kv.RevisionMax:
		return mark{}, fmt.Errorf("%w: revision is %d", errMark, int64(m.Revision))
	}
	return m, nil
}
