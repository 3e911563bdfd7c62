package auth

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func FuzzDecoderAgreesWithParseTables(f *testing.F) {
	const head, a, b = `{"revision":2,"enabled":true`, `{"name":"a"}`, `{"name":"b","roles":["r"]}`
	const roles = `,"roles":[{"name":"r","permissions":[{"key":"YQ==","access":2}]}]`
	records := []string{
		head + `,"users":[` + a + `,` + b + `]` + roles + `,"token_key":"YQ==","held":["a"]}`,
		head + `,"users":[` + b + `],"roles":[{"name":"r"}]}`,
		head + `,"users":[` + a + `,{"name":"b"},{"name":"c\"}],"}]}`,
		head + `,"users":[` + b + `,` + a + `,` + a + `,null]}`,
		head + `,"users":[` + a + `],"users":null}`,
		head + roles + `,"ROLES":[{"name":"s"}],"users":[` + a + `]}`,
		head + `,"users":[` + a + b + `]}`,
		head + `,"users":[` + a + `,]}`,
		head + `,"users":[` + a,
		head + `,"users":[]}`,
		head + `}`,
		`,"users":[` + a + `]{}`,
		`{"users":[` + a + `]}`,
		``,
	}
	for i, record := range records {
		f.Add([]byte(records[0]), []byte(record), []byte(records[(i+1)%len(records)]))
	}
	f.Fuzz(func(t *testing.T, first, second, third []byte) {
		var d decoder
		for _, data := range [][]byte{first, second, second, third, first} {
			r := kv.Record{Version: 1, Data: data}
			got, err := d.parse(r)
			want, wantErr := ParseTables(r)
			if (err == nil) != (wantErr == nil) || !reflect.DeepEqual(got, want) {
				text, _ := json.Marshal(got)
				t.Fatalf("%s is read as %s, %v", data, text, err)
			}
		}
	})
}
