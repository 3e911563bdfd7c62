package pebble

import (
	"errors"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"github.com/miruvor/miruvor/internal/lazy"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Damage is engine.Damage.
type Damage = engine.Damage

func damageAt(file string, offset int64, what string) Damage {
	return Damage{File: file, Offset: offset, What: what}
}

// Pebble reports where a table is damaged only in the error text.
var (
	badBlock     = lazy.Regexp(`block (\d+)/\d+: `)
	missingTable = lazy.Regexp(`(\d{6,}): file \d+ \(type sstable\) unknown`)
	damagedValue = lazy.Regexp(`file (\d{6,}): `)
	resizedTable = lazy.Regexp(`object size mismatch \(([^)]+)\): (\d+) \(disk\) != (\d+)`)
)

// tableDamage is what Pebble says of a table that fails its checks.
func tableDamage(path string, err error) Damage {
	d := Damage{File: path, What: plain(err)}
	if at := badBlock().FindStringSubmatchIndex(d.What); at != nil {
		d.Offset, _ = strconv.ParseInt(d.What[at[2]:at[3]], 10, 64)
		d.What = "a block fails its checks: " + d.What[at[1]:]
	}
	return d
}

// plain is the text of an error in one line, without Pebble's empty parts.
func plain(err error) string {
	var lines []string
	for line := range strings.Lines(err.Error()) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "<corruption detail carrier>") {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "; ")
}

// openDamage finds the tables in an error of opening that Pebble misses or that
// have another size than they had. It returns err if it finds none.
func (e *Engine) openDamage(err error) error {
	var list []error
	for line := range strings.Lines(err.Error()) {
		if m := resizedTable().FindStringSubmatch(line); m != nil {
			size, _ := strconv.ParseInt(m[2], 10, 64)
			list = append(list, damageAt(m[1], size, "the file ends here, it had "+m[3]+" bytes"))
		} else if m := missingTable().FindStringSubmatch(line); m != nil {
			path := e.options.FS.PathJoin(e.dir, m[1]+".sst")
			list = append(list, damageAt(path, 0, "the file is missing"))
		}
	}
	if len(list) == 0 {
		return err
	}
	return errors.Join(list...)
}

// valueDamage makes a Damage of what Pebble says of a damaged blob file, and notifies the owner.
// Pebble does that for tables only.
func (e *events) valueDamage(err error) error {
	if err == nil || !pebble.IsCorruptionError(err) ||
		pebble.ExtractDataCorruptionInfo(err) != nil {
		return err
	}
	m := damagedValue().FindStringSubmatch(err.Error())
	if m == nil {
		return err
	}
	number, _ := strconv.ParseUint(m[1], 10, 64)
	d := tableDamage(e.path(number, blobSuffix), err)
	e.damaged(d)
	return d
}

// readDamage returns the damage that a read met, if err reports any.
func readDamage(err error) (Damage, bool) {
	info := pebble.ExtractDataCorruptionInfo(err)
	if info == nil {
		return Damage{}, false
	}
	return tableDamage(info.Path, info.Details), true
}
