package rulefile

import (
	"bytes"
	"errors"
	"io"
	"slices"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"
)

// document is the first YAML document of a file. It can be decoded several times without parsing it again.
type document struct {
	data    []byte
	err     error // of the syntax
	hasMore bool  // the file continues after the document

	root yaml.Node // zero if the document is empty
	// decodeStrictly is like root.Decode, but rejects unknown keys.
	decodeStrictly func(any) error
}

func parseDocument(data []byte) *document {
	d := &document{data: data}
	d.decodeStrictly = func(any) error { return nil }

	decoder := yaml.NewDecoder(bytes.NewReader(data))
	decoder.KnownFields(true)
	if err := decoder.Decode(d); err == nil {
		d.hasMore = !errors.Is(decoder.Decode(&yaml.Node{}), io.EOF)
	} else if !errors.Is(err, io.EOF) {
		d.err = err
	}
	return d
}

// UnmarshalYAML has the signature of version 2 of the YAML package, because only that passes on Decoder.KnownFields.
func (d *document) UnmarshalYAML(decode func(any) error) error {
	d.decodeStrictly = decode
	return decode(&nodeReceiver{&d.root})
}

// nodeReceiver stores the node from which it is decoded.
type nodeReceiver struct{ node *yaml.Node }

// UnmarshalYAML implements yaml.Unmarshaler.
func (r *nodeReceiver) UnmarshalYAML(n *yaml.Node) error {
	*r.node = *n
	return nil
}

// groups is rulefmt.Parse for a document that is already parsed. decode is d.decodeStrictly or d.root.Decode.
func (d *document) groups(decode func(any) error, p parser.Parser) (*rulefmt.RuleGroups, []error) {
	if d.err != nil {
		return nil, []error{d.err}
	}

	var groups rulefmt.RuleGroups
	var positions ruleGroups
	errs := []error{decode(&groups), d.root.Decode(&positions)}
	if errors.Join(errs...) != nil {
		return nil, slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	}
	return &groups, groups.Validate(positions, model.UTF8Validation, p)
}

// ruleGroups can be assigned to the unexported type of that name in rulefmt.
type ruleGroups = struct {
	Groups []rulefmt.RuleGroupNode `yaml:"groups"`
}
