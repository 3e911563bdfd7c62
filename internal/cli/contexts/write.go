package contexts

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/miruvor/miruvor/internal/notation"
)

const privateMode = 0o600

// write rewrites the file in place. It keeps its mode, unless it has to become private.
func (f *File) write(path string, private bool) error {
	text, err := f.render()
	if err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, privateMode)
	if err != nil {
		return err
	}
	if private {
		err = file.Chmod(privateMode)
	}
	if err == nil {
		err = notation.Rewrite(file, text)
	}
	return errors.Join(err, file.Close())
}

// render returns the new text, with the order and the comments of the old one.
func (f *File) render() ([]byte, error) {
	var document, wanted yaml.Node
	if err := errors.Join(yaml.Unmarshal(f.text, &document), wanted.Encode(f)); err != nil {
		return nil, err
	}
	var text bytes.Buffer
	if len(document.Content) > 0 {
		update(document.Content[0], &wanted)
	} else if document = wanted; len(f.text) > 0 { // the parser drops comments without a value
		fmt.Fprintf(&text, "%s\n\n", bytes.TrimSpace(f.text))
	}
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	if err := errors.Join(encoder.Encode(&document), encoder.Close()); err != nil {
		return nil, err
	}
	if got, err := parse(text.Bytes()); err != nil || !reflect.DeepEqual(got.Contexts, f.Contexts) {
		return nil, fmt.Errorf("other contexts in %s refer to this one by an anchor, and would "+
			"change too: edit the file", Path())
	}
	return text.Bytes(), nil
}

// update gives a node the value of another, and changes as little of it as it can.
func update(n, wanted *yaml.Node) {
	var has, wants any
	if n.Decode(&has) == nil && wanted.Decode(&wants) == nil && reflect.DeepEqual(has, wants) {
		return
	}
	if n.Kind != yaml.MappingNode || wanted.Kind != yaml.MappingNode || len(n.Content) == 0 {
		n.Kind, n.Tag, n.Value, n.Content = wanted.Kind, wanted.Tag, wanted.Value, wanted.Content
		n.Style = wanted.Style | n.Style&yaml.FlowStyle
		return
	}
	var kept []*yaml.Node
	added := slices.Collect(slices.Chunk(wanted.Content, 2))
	for member := range slices.Chunk(n.Content, 2) {
		hasName := func(other []*yaml.Node) bool { return other[0].Value == member[0].Value }
		if i := slices.IndexFunc(added, hasName); i >= 0 {
			update(member[1], added[i][1])
			kept, added = append(kept, member...), slices.Delete(added, i, i+1)
		}
	}
	n.Content = append(kept, slices.Concat(added...)...)
}
