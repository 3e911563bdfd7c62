package pairfile

import "fmt"

// Choice is an error for an ambiguous file. An option resolves it.
type Choice struct {
	// Option is the name of that field of Options, in lower case.
	Option string
	// Field is the name of the field or column that the option is to get, if that is known.
	Field string
	text  string
}

// Error implements error.
func (c *Choice) Error() string { return c.text }

func choice(option, format string, args ...any) error {
	return &Choice{Option: option, text: fmt.Sprintf(format, args...)}
}
