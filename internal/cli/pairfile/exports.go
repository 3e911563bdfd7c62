package pairfile

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"
)

// export is the form in which another store writes a pair as JSON. The value is in base64, and
// may be missing or null if it is empty.
type export struct {
	form string
	// key and value are the names of the fields.
	key, value   string
	isKeyEncoded bool
}

var (
	consulExport = &export{"JSON of consul kv export, values in base64", "key", "value", false}
	consulAPI    = &export{"JSON of Consul's API, values in base64", "Key", "Value", false}
	etcdExport   = &export{"JSON of etcd, keys and values in base64", "key", "value", true}
)

func has(members []member, names ...string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return find(members, name) == nil })
}

// exportOf returns the form of an object, or nil if its fields are to be taken as they are.
func (o *Options) exportOf(members []member) (*export, error) {
	var e *export
	switch {
	case o.Base64 == "no":
		return nil, nil
	case isConsuls(members):
		e = consulExport
	case has(members, "Key", "Value", "Flags", "ModifyIndex"):
		e = consulAPI
	case o.Base64 == Base64Values && mayBeEtcds(members):
		return nil, choice("base64", "this looks like a key of etcd, whose keys are encoded too")
	case o.Base64 == "yes" && o.Key+o.Value != "":
		return nil, choice("base64", "only etcd's fields have encoded keys: say whether the "+
			"values are encoded")
	case o.Base64 == Base64Values:
		key, value := cmp.Or(o.Key, "key"), cmp.Or(o.Value, "value")
		return &export{"JSON, values in base64", key, value, false}, nil
	case o.Base64 == "yes":
		return etcdExport, nil
	case mayBeEtcds(members):
		return nil, choice("base64", "this looks like a key of etcd: say whether key and value "+
			"are in base64")
	default:
		return nil, nil
	}
	if o.Key+o.Value != "" && (cmp.Or(o.Key, e.key) != e.key || o.Value != e.value) {
		return nil, nil // the user wants other fields
	}
	return e, nil
}

// isConsuls reports whether an object has the fields of consul kv export, and no others.
func isConsuls(members []member) bool {
	fields := []string{"key", "flags", "value", "namespace", "partition"}
	isOther := func(m member) bool { return !slices.Contains(fields, m.name) }
	return has(members, "key", "flags", "value") && !slices.ContainsFunc(members, isOther)
}

// mayBeEtcds reports whether an object may be cut out of etcd's answer, as by jq .kvs. Those that
// dump writes have the same fields, but the value comes second.
func mayBeEtcds(members []member) bool {
	if !has(members, "key", "mod_revision") || has(members, "value_base64") ||
		members[1].name == "value" {
		return false
	}
	_, err := etcdExport.pair(members)
	return err == nil
}

func (e *export) pair(members []member) (pair Pair, err error) {
	if e.isKeyEncoded {
		pair.Key, err = decoded(members, e.key)
	} else {
		pair.Key, err = bytesOf(members, e.key)
	}
	switch {
	case err != nil:
	case len(pair.Key) == 0:
		err = errEmptyKey
	case e.isKeyEncoded && !utf8.Valid(pair.Key) && !has(members, "mod_revision"):
		err = choice("base64", "the key %s is no text in base64: say whether only the values are "+
			"encoded", find(members, e.key))
	case !has(members, e.value) && !e.isKeyEncoded:
		err = fmt.Errorf("there is no %q", e.value)
	default:
		pair.Value, err = decoded(members, e.value)
	}
	if _, isText := errors.AsType[base64.CorruptInputError](err); isText {
		err = choice("base64", "%v, though this looks like %s: say whether it is", err, e.form)
	}
	return pair, err
}

// decoded returns the bytes of a field in base64. They are empty if it is missing or null.
func decoded(members []member, name string) ([]byte, error) {
	var text string
	if raw := find(members, name); raw != nil && json.Unmarshal(raw, &text) != nil {
		return nil, fmt.Errorf("%s is no string", name)
	}
	data, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return data, nil
}

// isAnswer reports whether an object is a server's answer, of etcd's API or of GET /v1/kv.
func isAnswer(members []member) bool {
	hasList := bytes.HasPrefix(find(members, "kvs"), []byte{'['})
	return hasList && (has(members, "header") || has(members, "revision")) ||
		bytes.Contains(find(members, "header"), []byte(`"member_id"`)) ||
		has(members, "Header", "Events") || has(members, "action", "node") &&
		bytes.Contains(find(members, "node"), []byte(`"modifiedIndex"`))
}

// answer queues the pairs of an answer to a range, which begins at a line.
func (j *objects) answer(members []member, line int) error {
	var kvs []json.RawMessage
	isEmpty := len(members) == 1
	if !isEmpty && json.Unmarshal(find(members, "kvs"), &kvs) != nil {
		return errors.New("this is an answer of etcd, but no list of keys: write one with " +
			"etcdctl get --prefix -w json")
	}
	o := &Options{Base64: "no", Drop: j.options.Drop}
	if has(members, "header") {
		o.Base64 = cmp.Or(j.options.Base64, "yes")
	}
	hasValues := false
	for i, raw := range kvs {
		fields, err := membersOf(raw)
		if err == nil {
			err = j.queue(o, raw, fields, line)
		}
		if err != nil {
			return fmt.Errorf("item %d of kvs: %w", i+1, err)
		}
		hasValues = hasValues || has(fields, "value")
	}
	if len(kvs) > 0 && !hasValues && o.Base64 == "yes" && j.options.Base64 == "" {
		return choice("base64", "no key has a value, as after etcdctl get --keys-only: say "+
			"whether to write them all as empty")
	}
	if string(find(members, "more")) == "true" {
		j.reader.Warning = "a limit has cut this list of keys short: its source has more"
	}
	return nil
}
