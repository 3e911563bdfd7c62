package etcdclient

import (
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// parseProbe reads "down", "loop", or the letter of a cluster and the digits of its members, of
// which the first answers. "<" marks another history, "=" a socket that was accepted before.
func parseProbe(word string) *probe {
	switch word {
	case "down":
		return &probe{err: errNotConnected}
	case "loop":
		return &probe{loop: word}
	}
	p := &probe{node: uint64(word[1]), continues: strings.HasSuffix(word, "=")}
	if p.Cluster = kv.ClusterID(word[0]); strings.HasSuffix(word, "<") {
		p.conflict = "is behind"
	}
	for _, digit := range strings.TrimRight(word[1:], "<=") {
		p.members = append(p.members, uint64(digit))
	}
	return p
}

// TestJudge has surveys in a row, and the ruling on the last: + for the source, x for a stray, and
// then the replacement.
func TestJudge(t *testing.T) {
	for name, test := range map[string]struct {
		source        kv.ClusterID
		surveys, want string
	}{
		"a stray":                  {'a', "a13 b2 a31", "+x+"},
		"only a stray runs":        {'a', "down b2 down", ".x."},
		"most are strays":          {'a', "a145 b23 b32", "+xx"},
		"replaced":                 {'a', "down b23 b32", ".xxb"},
		"two different strays":     {'a', "down b2 c3", ".xx"},
		"restored":                 {'a', "a123< a213< down", "xx.a"},
		"restored and copied":      {'a', "a12< a21<, a12 a21", "++"},
		"a stray that is behind":   {'a', "down a2< down", ".x."},
		"it overtakes":             {'a', "down a2< down, down a2 down", ".x."},
		"a forced new cluster":     {'a', "a123 a2 down", "+x."},
		"forced, the others down":  {'a', "a123 a213 a312, down a2 down", ".x."},
		"two equal halves":         {'a', "a1 a2", "xx"},
		"a stray joins again":      {'a', "a13 b2 a31, a123 a213 down", "++."},
		"a member is removed":      {'a', "a12 a21, a1= down, a1 down", "+."},
		"a stray behind a proxy":   {'a', "a123, b2", "x"},
		"a loop has no vote":       {'a', "loop b1", "xxb"},
		"new, mixed":               {0, "b1 a23 a32", "x++"},
		"new, a tie":               {0, "b1 a23 down", "xx."},
		"new, only a stray runs":   {0, "b1 down down", "x.."},
		"new, one member is found": {0, "a123 down down", "+.."},
	} {
		j, got := judge{suspects: make([]bool, 3)}, ""
		for survey := range strings.SplitSeq(test.surveys, ",") {
			var all probes
			for word := range strings.FieldsSeq(survey) {
				all = append(all, parseProbe(word))
			}
			got = printVerdict(j.decide(test.source, all), all)
		}
		if got != test.want {
			t.Errorf("%s: %s, want %s", name, got, test.want)
		}
	}
}

func printVerdict(v ruling, all probes) string {
	marks := []byte(strings.Repeat("+", len(all)))
	for i, p := range all {
		if p.err != nil {
			marks[i] = '.'
		} else if v.strays[i] != "" {
			marks[i] = 'x'
		}
	}
	if v.replacement.Replaced {
		marks = append(marks, byte(v.replacement.Cluster))
	}
	return string(marks)
}
