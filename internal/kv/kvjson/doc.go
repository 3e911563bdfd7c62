// Package kvjson defines the wire format of the HTTP API: the JSON forms of kv's requests
// and responses, problem documents, and header names.
//
// It owns the forms and both directions of their conversion; routes belong to
// httpapi, connections to httpclient. Three rules hold for every form:
//
//  1. Nothing is lossy. A key or value that is valid UTF-8 is a JSON string; any other is
//     sent in base64, with "_base64" appended to the field name:
//     {"key":"a","value_base64":"/w=="}. Readers accept either form.
//  2. Nothing is guessed. An unknown field, a missing one, both forms at once,
//     text that JSON cannot hold exactly (invalid UTF-8, half a surrogate
//     pair): each is refused with kv.ErrInvalid and a text that names it.
//  3. Revisions and versions are JSON numbers, as they stay below 2^53. Ids of
//     leases may be any int64, so they are strings of digits; numbers
//     are accepted.
package kvjson
