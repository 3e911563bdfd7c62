package suite

import (
	"flag"
	"testing"
)

func TestLong(t *testing.T) {
	for _, test := range []struct {
		variable, run, short string
		want                 bool
	}{
		{"", "", "false", false},
		{"1", "", "false", true},
		{"", "TestSeeds", "false", true},
		{"1", "TestSeeds", "true", false},
	} {
		t.Setenv("LONG_TESTS", test.variable)
		setFlag(t, "test.run", test.run)
		setFlag(t, "test.short", test.short)
		if got := Long(); got != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}

func setFlag(t *testing.T, name, value string) {
	old := flag.Lookup(name).Value.String()
	t.Cleanup(func() { _ = flag.Set(name, old) })
	if err := flag.Set(name, value); err != nil {
		t.Fatal(err)
	}
}
