package archive

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// us is the cluster under test.
var us = Owner{Cluster: 7, Founding: 0xf1}

// day is midnight of a day of a month.
func day(d int) time.Time { return time.Date(2026, 3, d, 0, 0, 0, 0, time.UTC) }

func file(cluster kv.ClusterID, at time.Time) File {
	return fileAt(cluster, at, 5)
}

func fileAt(cluster kv.ClusterID, begun time.Time, at kv.Revision) File {
	owner := Owner{Cluster: cluster}
	return File{Name: NameOf(owner, begun, at), Owner: owner, Time: begun, Revision: at}
}

// TestNames: what is not exactly the name of a backup is none, so it is never removed.
func TestNames(t *testing.T) {
	name := NameOf(Owner{Cluster: 0xab}, day(4).Add(time.Hour), 5)
	if name != "miruvor-20260304T010000Z-00000000000000ab-5.backup" {
		t.Error(name)
	}
	if f, ok := parseName(name); !ok || !reflect.DeepEqual(f, file(0xab, day(4).Add(time.Hour))) {
		t.Errorf("%+v", f)
	}
	for _, other := range []string{
		"", "monday.backup", strings.ToUpper(name), name + "x", "x" + name,
		strings.TrimSuffix(name, ".backup"), strings.Replace(name, "0000ab", "ab", 1),
		strings.Replace(name, "0304", "0399", 1), name + ".123.unfinished",
		strings.Replace(name, "-5", "", 1), strings.Replace(name, "-5", "-05", 1),
	} {
		if _, ok := parseName(other); ok {
			t.Errorf("%q is taken for a backup", other)
		}
	}
}

// TestExpired: the last backup stays, whatever its age.
func TestExpired(t *testing.T) {
	files := []File{file(1, day(1)), file(1, day(2)), file(1, day(5))}
	for _, test := range []struct {
		before time.Time
		want   []File
	}{
		{day(1), nil},
		{day(2), files[:1]},
		{day(3), files[:2]},
		{day(20), files[:2]},
	} {
		if got := expired(files, test.before); len(got) != len(test.want) ||
			len(got) > 0 && !reflect.DeepEqual(got, test.want) {
			t.Errorf("before %v: %v", test.before, got)
		}
	}
}

// TestBegunAnew: nodes that lost their disks may have begun anew, with the same id. Their
// backups neither drive out those of before, nor are they restored in their place.
func TestBegunAnew(t *testing.T) {
	files := []File{
		fileAt(1, day(1), 700), fileAt(1, day(2), 800), fileAt(1, day(3), 1), fileAt(1, day(4), 9),
	}
	if old := expired(files, day(20)); !reflect.DeepEqual(old, []File{files[0], files[2]}) {
		t.Errorf("removed are %v", old)
	}
	_, err := Latest("x", files)
	if err == nil || !strings.Contains(err.Error(), "lost writes") ||
		!strings.Contains(err.Error(), "at 800") {
		t.Errorf("%v", err)
	}
}

// TestLatest: of two clusters whose backups name no parent, either may be a drill.
func TestLatest(t *testing.T) {
	restored := []File{file(1, day(1)), file(1, day(2)), file(2, day(3)), file(2, day(4))}
	if last, err := Latest("x", restored); err == nil {
		t.Errorf("it takes %+v", last)
	}
	both := []File{file(1, day(1)), file(2, day(2)), file(1, day(3))}
	_, err := Latest("x", both)
	if err == nil || !strings.Contains(err.Error(), "several clusters") {
		t.Errorf("%v", err)
	}
	if _, err := Latest("x", nil); err == nil {
		t.Error("there is one among none")
	}
}

// environment is one with variables alone, and no files.
func environment(t *testing.T, pairs ...string) func(string) string {
	none := filepath.Join(t.TempDir(), "none")
	env := map[string]string{"AWS_CONFIG_FILE": none, "AWS_SHARED_CREDENTIALS_FILE": none}
	for i := 0; i < len(pairs); i += 2 {
		env[pairs[i]] = pairs[i+1]
	}
	return func(name string) string { return env[name] }
}

func TestAddresses(t *testing.T) {
	for _, test := range []struct {
		address, want string
		env           []string
	}{
		{"s3://b/a/c", "s3://b/a/c/?region=eu-west-1", []string{"AWS_REGION", "eu-west-1"}},
		{"s3://b?region=r", "s3://b/?region=r", nil},
		{"s3://b", "s3://b/?endpoint=http://127.0.0.1:9", []string{
			"AWS_ENDPOINT_URL", "http://127.0.0.1:9",
		}},
		{
			"s3://b?endpoint=store:9000&path-style=true&region=garage",
			"s3://b/?endpoint=https://store:9000&path-style=true&region=garage",
			[]string{"AWS_ENDPOINT_URL", "http://other"},
		},
		{"s3://b", "the region of the bucket is missing", nil},
		{"s3:///x", "it names no bucket", nil},
		{"s3://me:secret@b/x", "it has a user or a password", nil},
		{"s3://b/x?acl=1", `"acl" is no option`, nil},
		{"s3://b/x?path-style=perhaps", "path-style is true or false", nil},
		{"s3://b/x?endpoint=https://me:secret@store", "without a path or keys", nil},
		{"s3://b/x?endpoint=ftp://store", "the endpoint must be like", nil},
		{"s3://b/\x01secret", "it can't be read", nil},
	} {
		a, err := newBucket(test.address, environment(t, test.env...))
		switch {
		case err == nil && a.String() == test.want:
			again, err := newBucket(a.String(), environment(t))
			if err != nil || again.String() != a.String() {
				t.Errorf("%s means elsewhere %v, %v", a, again, err)
			}
		case errors.Is(err, kv.ErrInvalid) && strings.Contains(err.Error(), test.want):
			if strings.Contains(err.Error(), "secret") {
				t.Errorf("%v tells a secret", err)
			}
		default:
			t.Errorf("%s: %v, %v, want %s", test.address, a, err, test.want)
		}
	}
}

func TestNameBehindTheOptions(t *testing.T) {
	name := NameOf(Owner{Cluster: 0xab}, day(4), 5)
	for _, address := range []string{
		"s3://b/a/" + name + "?endpoint=http://127.0.0.1:9",
		"s3://b/a?endpoint=http://127.0.0.1:9/" + name,
		"s3://b/a/?endpoint=http://127.0.0.1:9/" + name,
	} {
		a, got, err := split(address)
		if err != nil || got != name || !strings.HasPrefix(a.String(), "s3://b/a/?endpoint=http://127") {
			t.Errorf("%s: %v, %q, %v", address, a, got, err)
		}
	}
}

// TestKeysOfFiles: keys come from the chosen profile, and count without a restart.
func TestKeysOfFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "credentials")
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("[other]\naws_access_key_id = no\n[mine]\n# a = b\naws_access_key_id=id\n" +
		"s3 =\n  aws_access_key_id = nested\naws_secret_access_key = se=cret\n[last]\n")
	k := &keys{getenv: environment(t, "AWS_SHARED_CREDENTIALS_FILE", path, "AWS_PROFILE", "mine")}
	v, err := k.Retrieve()
	if err != nil || v.AccessKeyID != "id" || v.SecretAccessKey != "se=cret" {
		t.Errorf("%v, %v", v.AccessKeyID, err)
	}
	if k.IsExpired() {
		t.Error("the file is read again at once")
	}
	write("")
	if _, err := k.Retrieve(); err == nil || !strings.Contains(err.Error(), "there are no keys") {
		t.Errorf("%v", err)
	}
}

// TestFolder: a backup is there as a whole or not at all, and nothing else is touched.
func TestFolder(t *testing.T) {
	dir := t.TempDir()
	a, err := New("file://" + dir)
	if err != nil {
		t.Fatal(err)
	}
	testArchive(t, a)
	for _, name := range []string{
		"monday.backup", NameOf(us, day(1), 5) + ".5.unfinished", "x.unfinished",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := a.RemoveUnfinished(t.Context(), us, time.Now().Add(-time.Hour)); err != nil {
		t.Error(err)
	}
	if n := countFiles(t, dir); n != 4 {
		t.Errorf("there are %d files, want 4", n)
	}
	if err := a.RemoveUnfinished(t.Context(), us, time.Now().Add(time.Hour)); err != nil {
		t.Error(err)
	}
	if n := countFiles(t, dir); n != 3 {
		t.Errorf("there are %d files, want 3", n)
	}
	missing, err := New(filepath.Join(dir, "not mounted"))
	if err == nil {
		nothing := func(io.Writer) error { return nil }
		err = missing.Create(t.Context(), NameOf(us, day(1), 5), 0, nothing)
	}
	if err == nil || !strings.Contains(err.Error(), "mount its disk") {
		t.Errorf("%v", err)
	}
}

// TestFolderNotSynced: a backup whose name the disk does not keep is not listed, so that the
// next try makes another.
func TestFolderNotSynced(t *testing.T) {
	failure := error(syscall.EIO)
	a := &folder{t.TempDir(), func(string) error { return failure }}
	nothing := func(io.Writer) error { return nil }
	for _, want := range []int{0, 1} {
		err := a.Create(t.Context(), NameOf(us, day(1), 5), 0, nothing)
		if !errors.Is(err, failure) {
			t.Errorf("%v, want %v", err, failure)
		}
		if files, err := a.List(t.Context()); len(files) != want || err != nil {
			t.Errorf("%d backups, want %d: %v", len(files), want, err)
		}
		failure = nil
	}
}

func countFiles(t *testing.T, dir string) int {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	return len(entries)
}

// testArchive tests an archive that is empty. It leaves one backup.
func testArchive(t *testing.T, a Archive) {
	t.Helper()
	ctx := t.Context()
	content := strings.Repeat("0123456789abcdef", 1<<17)
	fill := func(w io.Writer) error {
		_, err := io.WriteString(w, content)
		return err
	}
	broken := errors.New("the cluster has gone")
	for _, at := range []int{7, 3} {
		if err := a.Create(ctx, NameOf(us, day(at), 5), 0, fill); err != nil {
			t.Fatal(err)
		}
	}
	err := a.Create(ctx, NameOf(us, day(9), 5), 0, func(w io.Writer) error {
		return errors.Join(fill(w), broken)
	})
	if !errors.Is(err, broken) {
		t.Errorf("half a backup: %v", err)
	}
	files, err := a.List(ctx)
	if err != nil || len(files) != 2 || !files[0].Time.Equal(day(3)) ||
		files[1].Bytes != int64(len(content)) {
		t.Fatalf("%+v, %v", files, err)
	}
	found, err := Find(ctx, a.String())
	if err != nil {
		t.Fatal(err)
	}
	read, err := io.ReadAll(found)
	if err != nil || string(read) != content || found.Bytes != int64(len(content)) ||
		!strings.HasSuffix(found.Name, "/"+files[1].Name) {
		t.Errorf("%d bytes of %s, %v", len(read), found.Name, err)
	}
	if err := found.Close(); err != nil {
		t.Error(err)
	}
	place, options, _ := strings.Cut(a.String(), "?")
	named, err := Find(ctx, strings.TrimSuffix(place, "/")+"/"+files[0].Name+"?"+options)
	if options == "" {
		named, err = Find(ctx, place+"/"+files[0].Name)
	}
	if err != nil || !strings.HasSuffix(named.Name, files[0].Name) {
		t.Fatalf("%s, %v", named.Name, err)
	}
	if err := named.Close(); err != nil {
		t.Error(err)
	}
	for range 2 { // another node may have removed it
		if err := a.Remove(ctx, files[0].Name); err != nil {
			t.Error(err)
		}
	}
	if files, err = a.List(ctx); err != nil || len(files) != 1 {
		t.Errorf("%+v, %v", files, err)
	}
}
