package auth

import (
	"encoding/json"
	"log/slog"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/meter"
)

// routineCalls are those of applications and standbys that are not among readingCalls.
var routineCalls = []string{
	"LeaseGrant", "LeaseRevoke", "SignIn", "SignOut", "follow the cluster", "hash all keys",
}

// isCommand reports whether a call is an administrator's.
func isCommand(call string) bool {
	return !slices.Contains(readingCalls, call) && !slices.Contains(routineCalls, call)
}

// recordCommand makes an event of a command, with the fields of its line in the audit log.
func (c *call) recordCommand(by meter.Caller, err error) {
	text, level := c.call, slog.LevelInfo
	if strings.Contains(text, " ") { // as for RequireRoot, which does not learn the outcome
		text = "asks to " + text
	}
	attrs := append(c.attrs(), event.Command, slog.String(event.UserKey, by.User),
		slog.String("address", by.Address), slog.String("tenant", by.Tenant.Name))
	if err != nil {
		outcome := ": failed"
		if isRefusal(err) {
			outcome = ": refused"
		}
		text, level, attrs = text+outcome, slog.LevelWarn, append(attrs, slog.Any("error", err))
	}
	c.keeper.log.LogAttrs(c.ctx, level, text, attrs...)
}

func (a *auditEntry) attrs() (attrs []slog.Attr) {
	object := slices.Concat([]byte(`{"keys":[`), a.ranges, []byte("]"), a.fields, []byte("}"))
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(object, &fields) // the entry has written it
	for name, value := range fields {
		text := string(value)
		_ = json.Unmarshal(value, &text) // all but strings stay JSON
		if name == "node" {
			name = event.AboutKey
		}
		if string(value) != "[]" {
			attrs = append(attrs, slog.String(name, text))
		}
	}
	return attrs
}
