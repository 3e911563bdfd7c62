package pairfile

import (
	"bytes"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/lazy"
)

// Spreadsheets run text that begins like a formula, whoever wrote it. With an
// apostrophe before it they show it as text. So tables are written with that
// apostrophe, and reading removes it: text that already began with some keeps as many
// as it had.
var (
	formula = lazy.Regexp(`^'*[=+\-@\t\r]`)
	number  = lazy.Regexp(`^[+-]?[0-9]+([.,][0-9]+)*([eE][+-]?[0-9]+)?$`)
)

// safeCell returns text as a cell that no spreadsheet runs.
func safeCell(text string) string {
	if formula().MatchString(text) && !number().MatchString(text) {
		return "'" + text
	}
	return text
}

// Spreadsheets also turn text into numbers, dates and truth values, even in quotes. They don't
// convert the result of a formula that is only a string, such as ="007".
var (
	converted = lazy.Regexp(`(?i)\pN|^\s*(true|false)\s*$`)
	literal   = lazy.Regexp(`^="([^"]*(?:"&"[^"]*)*)"$`)
)

// literalMax is the length of the longest string that Excel takes in a formula.
const literalMax = 255

// textCell returns text as a cell that no spreadsheet runs or converts.
func textCell(text string) string {
	if safe := safeCell(text); safe != text || !converted().MatchString(text) ||
		strings.ContainsAny(text, "\"\\;\t\r\n") || // no number has these
		len(text) > literalMax && !number().MatchString(text) {
		return safe
	}
	parts := slices.Collect(slices.Chunk([]byte(text), literalMax))
	return `="` + string(bytes.Join(parts, []byte(`"&"`))) + `"`
}

// plainCell returns the text of a cell.
func plainCell(cell string) string {
	if match := literal().FindStringSubmatch(cell); match != nil {
		return strings.ReplaceAll(match[1], `"&"`, "")
	}
	if rest, ok := strings.CutPrefix(cell, "'"); ok && formula().MatchString(rest) &&
		!number().MatchString(rest) {
		return rest
	}
	return cell
}
