package backup

import (
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// otherFormats are file formats that users mistake for backups, with their magic bytes.
var otherFormats = []struct {
	at          int
	bytes, what string
}{
	{0, "\x1f\x8b", "is compressed: decompress it first, with gunzip -c"},
	{0, "\x28\xb5\x2f\xfd", "is compressed: decompress it first, with zstd -dc"},
	{0, "\xfd7zXZ\x00", "is compressed: decompress it first, with xz -dc"},
	{0, "\x04\x22\x4d\x18", "is compressed: decompress it first, with lz4 -dc"},
	{0, "BZh", "is compressed: decompress it first, with bunzip2 -c"},
	{0, "PK\x03\x04", "is a ZIP archive: unpack it first"},
	{0, "SQLite format 3\x00", "is a database of SQLite, as k3s has it without etcd: " +
		"that can't be read here"},
}

func (r *reader) notBackup() error {
	return kv.Invalid("%s is no backup, but the changes that follow one: miruvor backup "+
		"--from makes a backup of both", r.name)
}

// foreign returns the error for a file that is not a backup, naming its format if head
// reveals it.
func (r *reader) foreign(head []byte) error {
	for _, f := range otherFormats {
		if len(head) > f.at && strings.HasPrefix(string(head[f.at:]), f.bytes) {
			return kv.Invalid("%s %s", r.name, f.what)
		}
	}
	want, what := magic, "backup"
	if r.isHistory {
		want, what = historyMagic, "history"
	}
	switch {
	case !r.isHistory && strings.HasPrefix(string(head), historyMagic):
		return r.notBackup()
	case len(head) == 0:
		return r.corrupt(0, "it is empty: what should have written it has failed")
	case !strings.HasPrefix(want, string(head[:min(len(want), len(head))])):
		return r.corrupt(0, "this is not a %s, it begins with %.32q", what, head)
	}
	return nil
}
