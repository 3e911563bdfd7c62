package ctl

import (
	"bytes"
	"fmt"
	"hash/maphash"
	"io"

	"github.com/miruvor/miruvor/internal/cli/pairfile"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

// loadPlan is the summary of a file before any of it is written.
type loadPlan struct {
	form     string
	warning  string
	pairs    int64
	bytes    int64
	first    []pairfile.Pair
	repeated oddKeys // keys that occur twice
	spaced   oddKeys // keys of pairs with spaces around the key, the value or a cell of it
}

// oddKeys are keys that may be mistakes.
type oddKeys struct {
	count int64
	first pairfile.Pair
}

func (o *oddKeys) add(p *pairfile.Pair) {
	if o.count++; o.count == 1 {
		o.first = pairfile.Pair{Key: bytes.Clone(p.Key), Line: p.Line}
	}
}

// How many pairs are printed first, and how many keys are remembered to find repeated
// ones.
const (
	plannedPairs  = 5
	rememberedMax = 20_000_000
)

// look reads a whole file.
func (l *loadCommand) look(name string, from io.Reader) (*loadPlan, error) {
	plan, seed, seen := &loadPlan{}, maphash.MakeSeed(), map[uint64]struct{}{}
	limits := kv.DefaultLimits
	r, err := l.each(name, from, func(p *pairfile.Pair) error {
		if len(p.Key) > limits.KeyBytesMax {
			return fmt.Errorf("line %d: the key has %d bytes, %d are the most", p.Line, len(p.Key),
				limits.KeyBytesMax)
		}
		if len(plan.first) < plannedPairs {
			plan.first = append(plan.first, *p)
		}
		plan.pairs++
		plan.bytes += int64(len(p.Key) + len(p.Value))
		if p.Spaced {
			plan.spaced.add(p)
		}
		hash := maphash.Bytes(seed, p.Key)
		if _, ok := seen[hash]; ok {
			plan.repeated.add(p)
		} else if len(seen) < rememberedMax {
			seen[hash] = struct{}{}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	plan.form, plan.warning = r.Form, r.Warning
	return plan, nil
}

// warn prints a warning for each possible mistake.
func (p *loadPlan) warn(out io.Writer) {
	if p.warning != "" {
		fmt.Fprintln(out, "miruvor:", p.warning)
	}
	for _, w := range []struct {
		odd  *oddKeys
		what string
	}{
		{&p.repeated, "that came before: the last value counts"},
		{&p.spaced, "with a space around it, its value or a cell (--trim removes them)"},
	} {
		if w.odd.count > 0 {
			fmt.Fprintf(out, "miruvor: %s %s; the first is %q in line %d\n",
				counted(w.odd.count, "key"), w.what, w.odd.first.Key, w.odd.first.Line)
		}
	}
}

func counted(n int64, what string) string {
	if n != 1 {
		what += "s"
	}
	return notation.Grouped(n) + " " + what
}

// planJSON is the JSON form of a plan.
type planJSON struct {
	Form     string `json:"form"`
	Keys     int64  `json:"keys"`
	Bytes    int64  `json:"bytes"`
	Repeated int64  `json:"repeated"`
}

func (l *loadCommand) printPlan(out io.Writer, p *loadPlan) error {
	if l.output.Value == term.OutputJSON {
		return term.PrintJSON(out, planJSON{p.form, p.pairs, p.bytes, p.repeated.count})
	}
	fmt.Fprintf(out, "%s, %d bytes; %s\n", counted(p.pairs, "key"), p.bytes, p.form)
	p.warn(out)
	for i := range p.first {
		fmt.Fprintf(out, "  %s = %s\n", l.Show(p.first[i].Key),
			term.Shortened(term.Printable(p.first[i].Value), shownValueMax))
	}
	if more := p.pairs - int64(len(p.first)); more > 0 {
		fmt.Fprintf(out, "  and %s\n", counted(more, "other"))
	}
	_, err := fmt.Fprintln(out, "nothing was written")
	return err
}
