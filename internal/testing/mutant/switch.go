package mutant

import "fmt"

// current is the bug that is switched on. It is set before the code that asks for it runs.
var current Mutant

// Set switches a bug on, and any other off. It panics if the program does not have it.
func Set(m Mutant) {
	if m != None && !Planted {
		panic(fmt.Sprintf("this program was compiled without the bug %v", m))
	}
	current = m
}

// Is reports whether a bug is switched on.
func Is(m Mutant) bool { return current == m }

// Named finds a bug by its name. The empty name is None.
func Named(name string) (Mutant, error) {
	if name == "" {
		return None, nil
	}
	for _, m := range All() {
		if m.String() == name {
			return m, nil
		}
	}
	return None, fmt.Errorf("there is no bug called %q", name)
}
