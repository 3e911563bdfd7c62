package pairfile

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// layout describes the columns of a table.
type layout struct {
	header []string // names of the columns, nil without
	width  int      // number of columns
	// key and value are columns, from 0. value is -1 for the whole row.
	key, value int
}

// titleRows is the maximum number of rows above the names of the columns.
const titleRows = 50

// layoutOf finds the columns, and the number of rows before the first pair.
func layoutOf(rows [][]string, o *Options) (layout, int, error) {
	if len(rows) == 0 {
		return layout{}, 0, errors.New("line 1 is no CSV: look for a quote that does not end")
	}
	_, width := usual(rows)
	l := layout{width: width, value: -1}
	at, err := headerRow(rows, o, width)
	if err != nil {
		return l, 0, err
	}
	if at >= 0 {
		l.header = make([]string, len(rows[at]))
		for i, name := range rows[at] {
			l.header[i] = strings.TrimSpace(name)
		}
		l.width = len(l.header)
	}
	return l, at + 1, l.choose(o)
}

// headerRow returns the index of the row with the names of the columns, or -1.
func headerRow(rows [][]string, o *Options, width int) (int, error) {
	if o.Header == "no" {
		return -1, nil
	}
	names := []string{"key", "value"}
	if o.Key != "" {
		names = []string{o.Key}
	}
	for i, row := range rows[:min(len(rows), titleRows)] {
		if hasAll(row, names) {
			return i, nil
		}
	}
	first := slices.IndexFunc(rows, func(row []string) bool { return filled(row) >= 2 })
	switch {
	case first < 0:
		return -1, errors.New("there is only one column: a key and a value are wanted")
	case o.Key != "" && !isNumber(o.Key):
		return -1, fmt.Errorf("no column is called %q; there are %s", o.Key, listed(rows[first]))
	case o.Key == "" && width > 2:
		return -1, choice("key", "there are %d columns, %s: say which one is the key", width,
			listed(rows[first]))
	case o.Header == "yes":
		return first, nil
	case len(rows) > 1 && (areNames(rows[first]) || columnOf(rows[first], "key") >= 0):
		return -1, choice("header", "%s may be the names of the columns, or a key and its value: "+
			"say whether they are names", listed(rows[first]))
	}
	return -1, nil
}

func hasAll(row, names []string) bool {
	for _, name := range names {
		if columnOf(row, name) < 0 {
			return false
		}
	}
	return true
}

func columnOf(row []string, name string) int {
	return slices.IndexFunc(row, func(cell string) bool {
		return strings.EqualFold(strings.TrimSpace(cell), strings.TrimSpace(name))
	})
}

func isNumber(text string) bool {
	_, err := strconv.Atoi(text)
	return err == nil
}

// areNames reports whether all cells could be names of columns.
func areNames(row []string) bool {
	for _, cell := range row {
		cell = strings.TrimSpace(cell)
		isOther := func(r rune) bool {
			return !unicode.IsLetter(r) && !strings.ContainsRune(" _-", r)
		}
		if cell == "" || strings.ContainsFunc(cell, isOther) {
			return false
		}
	}
	return true
}

func listed(row []string) string {
	var names []string
	for _, cell := range row {
		if cell = strings.TrimSpace(cell); cell != "" {
			names = append(names, strconv.Quote(shortened(cell)))
		}
	}
	return strings.Join(names, ", ")
}

// choose finds the columns of the key and the value.
func (l *layout) choose(o *Options) (err error) {
	key, value := o.Key, o.Value
	if key == "" {
		if key = "1"; columnOf(l.header, "key") >= 0 {
			key = "key"
		}
	}
	if l.key, err = l.column(key); err != nil {
		return err
	}
	switch {
	case value != "":
		l.value, err = l.column(value)
		return err
	case o.Key == "" && columnOf(l.header, "value") >= 0:
		l.value = columnOf(l.header, "value")
		return nil
	case l.width == 2:
		l.value = 1 - l.key
		return nil
	case l.header == nil:
		return choice("value", "say which column is the value")
	}
	return l.checkNames()
}

// column finds a column by its name, or else by its number.
func (l *layout) column(name string) (int, error) {
	if at := columnOf(l.header, name); at >= 0 {
		if columnOf(l.header[at+1:], name) >= 0 {
			return 0, fmt.Errorf("two columns are called %q: say the number of the one, from 1 on",
				name)
		}
		return at, nil
	}
	n, err := strconv.Atoi(name)
	switch {
	case err != nil && l.header == nil:
		return 0, fmt.Errorf("the columns have no names, so say the number of the one for %q", name)
	case err != nil:
		return 0, fmt.Errorf("no column is called %q; there are %s", name, listed(l.header))
	case n < 1 || n > l.width:
		return 0, fmt.Errorf("there is no column %d; there are %d", n, l.width)
	}
	return n - 1, nil
}

// checkNames refuses names that can't all be in one JSON object.
func (l *layout) checkNames() error {
	for i, name := range l.header {
		if name != "" && slices.Contains(l.header[:i], name) {
			return choice("value", "two columns are called %q, so a row can't be an object: "+
				"say which column is the value", name)
		}
	}
	return nil
}

func (l *layout) describe() string {
	name := func(i int) string {
		if i < len(l.header) && l.header[i] != "" {
			return strconv.Quote(l.header[i])
		}
		return "column " + strconv.Itoa(i+1)
	}
	if l.value < 0 {
		return "key is " + name(l.key) + ", value is the whole row as JSON"
	}
	return "key is " + name(l.key) + ", value is " + name(l.value)
}
