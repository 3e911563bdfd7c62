package ctl

import (
	"fmt"
	"io"
	"strings"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/notation"
)

func printCredentials(out io.Writer, t kvjson.CreatedTenant) error {
	fields := []term.Field{{"tenant", t.Name}}
	if t.User != "" {
		fields = append(fields, term.Field{"user", term.Printable([]byte(t.User))})
	}
	if t.Password != "" {
		fields = append(fields, term.Field{"password", t.Password})
	}
	return term.PrintFields(out, fields)
}

func printTenants(out io.Writer, list kvjson.Tenants) error {
	lines := []string{"NAME\tSTATE\tREVISION\tKEYS\tSIZE\tQUOTA\tLEADER\tPREFIX\tUSERS"}
	for i := range list.Tenants {
		t := &list.Tenants[i]
		lines = append(lines, strings.Join([]string{
			t.Name, tenantState(t), fmt.Sprint(int64(t.Revision)), notation.Grouped(t.Keys),
			notation.Size(t.Bytes), notation.Size(t.QuotaBytes), nameOrNone(t.Leader),
			nameOrNone(t.Prefix + string(t.PrefixBase64)), nameOrNone(strings.Join(t.Users, ",")),
		}, "\t"))
	}
	return printColumns(out, lines)
}

func printTenant(out io.Writer, t kvjson.Tenant) error {
	fields := []term.Field{
		{"tenant", t.Name},
		{"state", tenantState(&t)},
		{"users", term.Printable([]byte(strings.Join(t.Users, ", ")))},
		{"revision", int64(t.Revision)},
		{"compacted", int64(t.Compacted)},
		{"keys", notation.Grouped(t.Keys)},
		{"size", notation.Size(t.Bytes)},
		{"quota", notation.Size(t.QuotaBytes)},
		{"share", shareText(t.Share)},
		{"shard", uint32(t.Shard)},
		{"leader", nameOrNone(t.Leader)},
		{"nodes", strings.Join(t.Nodes, ", ")},
	}
	if prefix := append([]byte(t.Prefix), t.PrefixBase64...); len(prefix) > 0 {
		fields = append(fields, term.Field{"prefix", term.Printable(prefix)})
	}
	return term.PrintFields(out, append(fields, followFields(t.Follow)...))
}

// tenantState returns the state of a tenant, and its alarms.
func tenantState(t *kvjson.Tenant) string {
	words := append([]string{t.State}, t.Alarms...)
	if f := t.Follow; f != nil && (f.Problem != "" || f.SourceFence == kv.SourceWritable ||
		f.SourceRenewals > 0 ||
		f.State == kv.Following && f.Verdict != nil && !f.Verdict.Promotable) {
		words = append(words, "PROBLEM")
	}
	return strings.Join(words, ",")
}
