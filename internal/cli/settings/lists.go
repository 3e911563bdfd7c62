package settings

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/pflag"

	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/notation"
)

// Flags with lists. Each use of the flag replaces the list.

var (
	_ pflag.Value = (*memberList)(nil)
	_ pflag.Value = (*KeyList)(nil)
	_ listValue   = (*KeyList)(nil)
)

// memberList is n1=host:2380,n2=host:2380.
type memberList []node.Member

// String implements pflag.Value.
func (l *memberList) String() string {
	items := make([]string, len(*l))
	for i, m := range *l {
		items[i] = m.Name + "=" + m.Peer
	}
	return strings.Join(items, ",")
}

// Type implements pflag.Value.
func (l *memberList) Type() string { return "members" }

// Set implements pflag.Value.
func (l *memberList) Set(text string) error {
	list := memberList{}
	for item := range strings.SplitSeq(text, ",") {
		name, peer, ok := strings.Cut(strings.TrimSpace(item), "=")
		if !ok || name == "" || peer == "" {
			return fmt.Errorf("%q is not name=host:port", item)
		}
		address, err := notation.ParseAddress(peer, notation.PeerPort)
		if err != nil {
			return fmt.Errorf("%q: %w", item, err)
		}
		if address.Secure {
			return fmt.Errorf("%q: leave out https://; nodes speak TLS by --peer-ca-file", item)
		}
		list = append(list, node.Member{Name: name, Peer: address.String()})
	}
	*l = list
	return nil
}

// KeyList is a list of keys, percent-encoded unless they are plain text.
type KeyList [][]byte

// String implements pflag.Value.
func (l *KeyList) String() string {
	items := make([]string, len(*l))
	for i, key := range *l {
		items[i] = url.PathEscape(string(key))
	}
	return strings.Join(items, ",")
}

// Type implements pflag.Value.
func (l *KeyList) Type() string { return "keys" }

// Set implements pflag.Value.
func (l *KeyList) Set(text string) error { return l.setItems(strings.Split(text, ",")) }

// setItems implements listValue. Shards are parted for good, so what could mean two
// keys is refused.
func (l *KeyList) setItems(items []string) error {
	list := KeyList{}
	for _, item := range items {
		key, err := url.PathUnescape(item)
		inner := strings.Trim(item, " \t\r\n")
		switch {
		case err != nil:
			return fmt.Errorf("%q is not percent-encoded: write %%25 for a percent sign", item)
		case inner == "":
			return errors.New("an empty key parts nothing")
		case inner != item:
			return fmt.Errorf("%q has spaces around it: write %s, or %s if they belong to the key",
				item, inner, url.PathEscape(item))
		case strings.Contains(item, ","):
			return fmt.Errorf("%q is one item with a comma: write an item for each key, or %s "+
				"if the comma belongs to it", item, strings.ReplaceAll(item, ",", "%2C"))
		case len(item) > 1 && item[0] == item[len(item)-1] && strings.IndexByte(`"'`, item[0]) >= 0:
			return fmt.Errorf("%s has quotes around it: write %s, or %s if they belong to the key",
				item, item[1:len(item)-1], url.PathEscape(item))
		}
		list = append(list, []byte(key))
	}
	*l = list
	return nil
}
