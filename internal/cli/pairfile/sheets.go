package pairfile

import (
	"regexp"
	"strings"
)

// Spreadsheets run text that begins like a formula, whoever wrote it. With an
// apostrophe before it they show it as text. So tables are written with that
// apostrophe, and reading removes it: text that already began with some keeps as many
// as it had.
var (
	formula = regexp.MustCompile(`^'*[=+\-@\t\r]`)
	number  = regexp.MustCompile(`^[+-]?[0-9]+([.,][0-9]+)*([eE][+-]?[0-9]+)?$`)
)

// safeCell returns text as a cell that no spreadsheet runs.
func safeCell(text string) string {
	if formula.MatchString(text) && !number.MatchString(text) {
		return "'" + text
	}
	return text
}

// plainCell returns the text of a cell.
func plainCell(cell string) string {
	if rest, ok := strings.CutPrefix(cell, "'"); ok && formula.MatchString(rest) &&
		!number.MatchString(rest) {
		return rest
	}
	return cell
}
