package encryption

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	"filippo.io/age/armor"
)

func newKey(t *testing.T) *age.X25519Identity {
	t.Helper()
	//lint:ignore SA1019 these are the keys that most people have
	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func fileOf(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestEachRecipientDecrypts(t *testing.T) {
	a, b := newKey(t), newKey(t)
	to, err := ParseRecipients([]string{
		a.Recipient().String(), fileOf(t, "# b\r\n"+b.Recipient().String()+" \r\n"),
	})
	if err != nil {
		t.Fatal(err)
	}
	var binary, text bytes.Buffer
	armored := armor.NewWriter(&text)
	err = to.Encrypt(io.MultiWriter(&binary, armored), func(w io.Writer) error {
		_, err := io.WriteString(w, "values")
		return err
	})
	if err = errors.Join(err, armored.Close()); err != nil {
		t.Fatal(err)
	}
	for key, file := range map[string]io.Reader{a.String(): &binary, b.String(): &text} {
		ids, err := ReadIdentities(fileOf(t, "\ufeff"+newKey(t).String()+"\r\n  "+key))
		if err != nil {
			t.Fatal(err)
		}
		plain, encrypted, err := ids.Decrypt("f", file)
		if err != nil || !encrypted {
			t.Fatal(encrypted, err)
		}
		if got, err := io.ReadAll(plain); err != nil || string(got) != "values" {
			t.Errorf("%q, %v", got, err)
		}
	}
}

func TestMisplacedKeys(t *testing.T) {
	key := newKey(t)
	private, public := key.String(), key.Recipient().String()
	check := func(err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) ||
			strings.Contains(err.Error(), private[20:40]) {
			t.Errorf("%v, want %q and no private key", err, want)
		}
	}
	for item, want := range map[string]string{
		private: "is a private key", fileOf(t, private): "is a private key", "": "neither",
		public[:30]: "want public keys", fileOf(t, "# none"): "want public keys",
	} {
		_, err := ParseRecipients([]string{item})
		check(err, want)
	}
	for path, want := range map[string]string{
		private: "give the path", fileOf(t, public): "no private key",
		fileOf(t, private[:60]): "line 1",
	} {
		_, err := ReadIdentities(path)
		check(err, want)
	}
}
