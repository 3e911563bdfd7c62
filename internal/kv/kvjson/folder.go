package kvjson

import "github.com/miruvor/miruvor/internal/kv"

// Folder is a page of the keys and folders directly below a prefix.
type Folder struct {
	Revision kv.Revision `json:"revision"`
	// Count is the number of keys with the prefix, on all pages and at any depth.
	Count   int64         `json:"count"`
	Entries []FolderEntry `json:"entries"`
	// Next is the start of the next page. It is missing on the last.
	Next       *string `json:"next,omitempty"`
	NextBase64 *string `json:"next_base64,omitempty"`
}

// FolderEntry is a key, or a prefix with the number of its keys.
type FolderEntry struct {
	Key          *string `json:"key,omitempty"`
	KeyBase64    *string `json:"key_base64,omitempty"`
	Prefix       *string `json:"prefix,omitempty"`
	PrefixBase64 *string `json:"prefix_base64,omitempty"`
	Count        int64   `json:"count,omitempty"`
}

// AddKey appends a key.
func (f *Folder) AddKey(key []byte) {
	var e FolderEntry
	e.Key, e.KeyBase64 = encode(key)
	f.Entries = append(f.Entries, e)
}

// AddFolder appends a prefix that count keys have.
func (f *Folder) AddFolder(prefix []byte, count int64) {
	e := FolderEntry{Count: count}
	e.Prefix, e.PrefixBase64 = encode(prefix)
	f.Entries = append(f.Entries, e)
}

// SetNext sets the start of the next page.
func (f *Folder) SetNext(key []byte) { f.Next, f.NextBase64 = encode(key) }
