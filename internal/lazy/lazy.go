// Package lazy compiles regular expressions at their first use. Each start of the program
// initializes all packages, and compiling their expressions took a sixth of a short command.
package lazy

import (
	"regexp"
	"sync"
)

// Pattern returns a compiled regular expression. It panics if the expression is invalid.
type Pattern func() *regexp.Regexp

// Regexp is regexp.MustCompile for the variables of a package.
func Regexp(expr string) Pattern {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expr) })
}
