package term

import "testing"

func TestEscapeControls(t *testing.T) {
	const want = `"é\u009b2J\u202e"`
	if got := escapeControls("\"é\u009b2J\u202e\""); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
