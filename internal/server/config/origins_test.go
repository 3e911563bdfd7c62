package config

import (
	"slices"
	"testing"
)

func TestOrigins(t *testing.T) {
	c := Default()
	c.Sites.APIOrigins = []string{"https://App.example:443/", "http://localhost:3000", "*"}
	r, err := c.Resolve()
	want := []string{"https://app.example", "http://localhost:3000", "*"}
	if err != nil || !slices.Equal(r.Sites.APIOrigins, want) || len(r.Warnings) != 1 {
		t.Errorf("%q, %q, %v", r.Sites.APIOrigins, r.Warnings, err)
	}
	for _, wrong := range []string{"app.example", "https://app.example/page", "https://*.example"} {
		c.Sites.APIOrigins = []string{wrong}
		if _, err := c.Resolve(); err == nil {
			t.Errorf("%s is accepted", wrong)
		}
	}
}
