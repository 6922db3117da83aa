package promconfig

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v2"

	"github.com/strandline-db/strandline/server/textfile"
)

// document is parsed YAML, which can be decoded several times without parsing it again. The zero value is empty.
type document struct {
	unmarshal func(any) error
}

// otherSections is for an inline field, and skips the keys that the rest of the struct lacks.
type otherSections = map[string]document

// readYAML parses a file, and decodes it into out.
func readYAML(path string, out any) (*document, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}

	doc := &document{}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.SetStrict(true)
	err = decoder.Decode(doc)
	if errors.Is(err, io.EOF) {
		return doc, nil
	}
	if err == nil {
		err = doc.decode(out)
	}

	// This decoder cannot report the line of a second document.
	if err == nil && !errors.Is(decoder.Decode(&document{}), io.EOF) {
		err = textfile.OneDocument(text)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %s", path, explainYAMLError(err.Error()))
	}
	return doc, nil
}

// UnmarshalYAML implements yaml.Unmarshaler. The function refers to the parsed nodes, so it still works after this call. The
// library does not promise that, but every test of this package depends on it.
func (d *document) UnmarshalYAML(unmarshal func(any) error) error {
	d.unmarshal = unmarshal
	return nil
}

// decode rejects unknown and repeated keys, as Prometheus does.
func (d *document) decode(out any) error {
	if d.unmarshal == nil {
		return nil
	}
	return d.unmarshal(out)
}

// decodeKnown is like decode, but ignores unknown keys.
func (d *document) decodeKnown(out any) error {
	err := d.decode(out)
	typeErr, ok := errors.AsType[*yaml.TypeError](err)
	if !ok {
		return err
	}

	typeErr.Errors = slices.DeleteFunc(typeErr.Errors, func(text string) bool { return strings.Contains(text, " not found in type ") })
	if len(typeErr.Errors) == 0 {
		return nil
	}
	return typeErr
}
