package pairfile

import (
	"bufio"
	"cmp"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// table reads CSV.
type table struct {
	csv    *csv.Reader
	layout layout
	skip   int // rows before the first pair
	// before is the number of lines that csv has not seen.
	before  int
	options *Options
}

func newTable(in *bufio.Reader, sample string, o *Options) (*Reader, error) {
	separator, err := givenSeparator(o.Separator)
	if err != nil {
		return nil, err
	}
	before := 0
	if first, rest, ok := strings.Cut(sample, "\n"); ok && strings.HasPrefix(first, "sep=") {
		// Excel writes and reads this line.
		if given := strings.TrimRight(first[len("sep="):], "\r"); separator == 0 && given != "" {
			separator = rune(given[0])
		}
		if _, err := in.ReadString('\n'); err != nil {
			return nil, err
		}
		sample, before = rest, 1
	}
	if separator == 0 {
		if separator, err = separatorOf(sample); err != nil {
			return nil, err
		}
	}
	t := &table{csv: newCSV(in, separator), before: before, options: o}
	if t.layout, t.skip, err = layoutOf(rowsOf(sample, separator), o); err != nil {
		return nil, err
	}
	form := fmt.Sprintf("CSV, separated by %s, %s", separatorNames[separator], t.layout.describe())
	return &Reader{Form: form, next: t.next}, nil
}

func newCSV(in io.Reader, separator rune) *csv.Reader {
	r := csv.NewReader(&rowEnds{in: bufio.NewReader(in)})
	r.Comma, r.FieldsPerRecord = separator, -1
	return r
}

var separatorNames = map[rune]string{
	',': "commas", ';': "semicolons", '\t': "tabs", '|': "bars",
}

func givenSeparator(text string) (rune, error) {
	switch strings.ToLower(text) {
	case "":
		return 0, nil
	case "tab", `\t`:
		return '\t', nil
	}
	if r := []rune(text); len(r) == 1 && separatorNames[r[0]] != "" {
		return r[0], nil
	}
	return 0, fmt.Errorf("the separator is %q, it must be a comma, a semicolon, a bar or tab", text)
}

// rowsOf returns the rows of a sample, up to the first invalid one.
func rowsOf(sample string, separator rune) [][]string {
	var rows [][]string
	r := newCSV(strings.NewReader(sample), separator)
	for {
		row, err := r.Read()
		if err != nil {
			return rows
		}
		rows = append(rows, row)
	}
}

// separatorOf finds the separator that gives most rows the same number of columns.
func separatorOf(sample string) (rune, error) {
	var best rune
	most, tie := 0.0, false
	for _, separator := range []rune{',', ';', '\t', '|'} {
		rows := rowsOf(sample, separator)
		share, width := usual(rows)
		switch {
		case width < 2 || share < most:
		case share == most:
			tie = true
		default:
			best, most, tie = separator, share, false
		}
	}
	switch {
	case best == 0:
		return 0, errors.New("there is only one column: a key and a value are wanted, " +
			"with a comma, a semicolon, a bar or a tab between them")
	case tie:
		return 0, choice("separator",
			"the columns can be separated in two ways: say which separator it is")
	}
	return best, nil
}

// usual returns the most frequent number of columns, and the share of rows that have
// it.
func usual(rows [][]string) (share float64, width int) {
	counts, all := map[int]int{}, 0
	for _, row := range rows {
		if !isBlank(row) {
			counts[len(row)]++
			all++
		}
	}
	for w, n := range counts {
		if n > counts[width] || n == counts[width] && w > width {
			width = w
		}
	}
	if all == 0 {
		return 0, 0
	}
	return float64(counts[width]) / float64(all), width
}

func isBlank(row []string) bool { return filled(row) == 0 }

// filled returns the number of cells with text.
func filled(row []string) int {
	n := 0
	for _, cell := range row {
		if strings.TrimSpace(cell) != "" {
			n++
		}
	}
	return n
}

func (t *table) next() (Pair, error) {
	for {
		row, err := t.csv.Read()
		if err != nil {
			return Pair{}, t.explain(err)
		}
		if t.skip > 0 {
			t.skip--
			continue
		}
		if isBlank(row) {
			continue
		}
		line, _ := t.csv.FieldPos(0)
		line += t.before
		if err := cmp.Or(checkUnjoined(row[0]), checkText(row...)); err != nil {
			return Pair{}, fmt.Errorf("line %d: %w", line, err)
		}
		spaced := t.spaces(row)
		pair, err := t.layout.pair(row)
		if err == nil {
			err = t.checkCells(row)
		}
		if err != nil {
			return pair, fmt.Errorf("line %d: %w", line, err)
		}
		pair.Line, pair.Spaced = line, spaced
		return pair, nil
	}
}

// checkCells refuses cells that would be lost.
func (t *table) checkCells(row []string) error {
	l := &t.layout
	if l.value < 0 {
		return nil
	}
	for i, name := range l.header[:min(len(l.header), len(row))] {
		if i == l.key || i == l.value || t.options.Value != "" && !isOfKey(name) {
			continue
		}
		if err := t.options.checkUnused(cmp.Or(name, strconv.Itoa(i+1)), row[i]); err != nil {
			return err
		}
	}
	return nil
}

// spaces removes the spaces around cells, or reports whether there are any inside of the
// value, which is the whole row.
func (t *table) spaces(row []string) (left bool) {
	for i, cell := range row {
		trimmed := strings.TrimSpace(cell)
		if t.options.Trim {
			row[i] = trimmed
		} else if trimmed != cell && t.layout.value < 0 {
			left = true
		}
	}
	return left
}

// explain returns the place where a file is not valid CSV, in plain words.
func (t *table) explain(err error) error {
	var wrong *csv.ParseError
	if !errors.As(err, &wrong) {
		return err
	}
	switch {
	case errors.Is(err, csv.ErrBareQuote):
		return fmt.Errorf(`line %d: a value that has quotes in it must be in quotes itself, `+
			`and its own quotes doubled: "say ""hello"""`, wrong.Line+t.before)
	case errors.Is(err, csv.ErrQuote):
		return fmt.Errorf("line %d: the quotes that begin here do not end, or text follows them",
			wrong.StartLine+t.before)
	}
	return fmt.Errorf("line %d: %w", wrong.Line+t.before, wrong.Err)
}

// pair returns the key and the value of a row.
func (l *layout) pair(row []string) (Pair, error) {
	if len(row) > l.width && !isBlank(row[l.width:]) {
		return Pair{}, fmt.Errorf("it has %d columns instead of %d: is a value with a separator "+
			"in it not in quotes?", len(row), l.width)
	}
	if need := max(l.key, l.value) + 1; len(row) < need {
		return Pair{}, fmt.Errorf("there is no column %d", need)
	}
	key := plainCell(row[l.key])
	if key == "" {
		return Pair{}, errEmptyKey
	}
	if l.value >= 0 {
		return Pair{Key: []byte(key), Value: []byte(plainCell(row[l.value]))}, nil
	}
	return Pair{Key: []byte(key), Value: l.object(row)}, nil
}

// object returns a whole row as JSON, with the names of the columns.
func (l *layout) object(row []string) []byte {
	value := []byte{'{'}
	for i, name := range l.header {
		if name == "" {
			continue
		}
		cell := ""
		if i < len(row) {
			cell = plainCell(row[i])
		}
		if len(value) > 1 {
			value = append(value, ',')
		}
		value = appendString(value, name)
		value = appendString(append(value, ':'), cell)
	}
	return append(value, '}')
}

// appendString appends text as JSON, with only the necessary escapes.
func appendString(to []byte, text string) []byte {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(text) // a string always can be
	return append(to, strings.TrimSuffix(b.String(), "\n")...)
}
