package kvjson

import "github.com/miruvor/miruvor/internal/kv"

// Bump asks to skip to a revision: {"revision":7}. The answer has the current one in the same form.
type Bump struct {
	Revision kv.Revision `json:"revision"`
}
