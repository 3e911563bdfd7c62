package httpapi

import (
	"slices"
	"strconv"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// tags is the content of If-Match or If-None-Match (RFC 9110, 13.1.1 and 13.1.2). The
// entity tag of a key is its mod revision in quotes; for curl's sake the quotes may be
// left out.
type tags struct {
	given bool
	// any is "*": any version.
	any bool
	// revisions are the listed ones that a key can have.
	revisions []kv.Revision
	// weak is true if If-Match has a weak tag. If-Match uses strong comparison, which a
	// weak tag never passes, so weak tags are not among revisions.
	weak bool
}

// parseTags parses all lines of a header as one list.
func parseTags(name string, lines []string) (tags, error) {
	t := tags{given: len(lines) > 0}
	list := strings.Join(lines, ",")
	malformed := func() (tags, error) {
		const shown = 64
		return t, kv.Invalid("%s can't be read: %.*s. It must be * alone, or tags in quotes "+
			`with commas between them, like "41", "42"`, name, shown, list)
	}
	count := 0
	// Skip empty elements (RFC 9110, 5.6.1.2).
	for rest := trimList(list); rest != ""; count++ {
		tag, after, ok := cutTag(rest)
		if !ok {
			return malformed()
		}
		rest = trimList(after)
		opaque, weak := strings.CutPrefix(tag, "W/")
		revision, ok := revisionOfTag(opaque)
		switch {
		case tag == "*":
			t.any = true
		case !ok:
			return malformed()
		case weak && name == "If-Match":
			t.weak = true
		case revision != 0:
			t.revisions = append(t.revisions, revision)
		}
	}
	if (t.given && count == 0) || (t.any && count > 1) {
		return malformed()
	}
	return t, nil
}

func trimList(list string) string { return strings.TrimLeft(list, ", \t") }

// cutTag takes the first tag off a list. A comma within quotes is part of the tag.
func cutTag(list string) (tag, rest string, ok bool) {
	start := len(list) - len(strings.TrimPrefix(list, "W/"))
	end := start
	if strings.HasPrefix(list[start:], `"`) {
		length := strings.IndexByte(list[start+1:], '"')
		if length < 0 {
			return "", "", false
		}
		end = start + 1 + length + 1
	}
	within, rest, _ := strings.Cut(list[end:], ",")
	within = strings.TrimRight(within, " \t")
	return list[:end] + within, rest, end == start || within == ""
}

// revisionOfTag returns the mod revision of a tag, 0 for a valid tag that no key has.
func revisionOfTag(tag string) (revision kv.Revision, ok bool) {
	text := tag
	quoted := len(tag) >= 2 && tag[0] == '"' && tag[len(tag)-1] == '"'
	if quoted {
		text = tag[1 : len(tag)-1]
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n <= 0 || text != strconv.FormatInt(n, 10) {
		return 0, quoted
	}
	return kv.Revision(n), true
}

// matches reports whether the version's tag is in t. pair is nil if there is no
// version.
func (t tags) matches(pair *kv.KeyValue) bool {
	return pair != nil && (t.any || slices.Contains(t.revisions, pair.ModRevision))
}
