// Package notation parses human input: numbers, sizes, durations, addresses, names, and
// the text files that people keep.
//
// It defines the syntax once for flags, variables, files and requests. Callers validate
// the values. Two rules hold throughout:
//
//  1. Unambiguous input is accepted, however it is written.
//  2. Ambiguous input is rejected, and the error shows how to write each meaning.
//
// Errors say what was expected; callers add the name of the flag or file. Grouped and
// Size format numbers for display.
package notation
