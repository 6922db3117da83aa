package dashboards

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/server/textfile"
)

// MaxSize is that of a dashboard as YAML or JSON, in bytes.
const MaxSize = 1 << 20

// maxExpanded is the maximum size of a dashboard with its YAML aliases expanded, in bytes.
const maxExpanded = 2 * MaxSize

// Parse reads a dashboard, YAML or JSON. file names it in errors, and may be empty. Every fault
// is reported with its place and what to write instead; all wrap ErrBadDashboard.
func Parse(file string, data []byte) (*Dashboard, error) {
	d := &decoder{faults: faults{file: file, places: map[any]place{}}, fields: map[reflect.Type]map[string][]int{}}
	if len(data) > MaxSize {
		return nil, errTooLarge
	}
	data, isJSON := plain(data)
	d.isJSON = isJSON
	var doc yaml.Node
	if err := yaml.Unmarshal(data, &doc); err != nil {
		d.unread(err)
		return nil, d.err()
	}
	if err := cmp.Or(textfile.CheckAliases(&doc, maxExpanded), textfile.OneDocument(data)); err != nil {
		d.say(place{}, "%v", err)
		return nil, d.err()
	}
	if len(doc.Content) == 0 {
		d.say(place{}, `the dashboard is empty: it requires at least "title: ..."`)
		return nil, d.err()
	}
	top := doc.Content[0]
	if isGrafana(top) {
		var syntax *json.SyntaxError
		if top.Style == yaml.FlowStyle && errors.As(json.Unmarshal(data, new(any)), &syntax) {
			line := 1 + bytes.Count(data[:syntax.Offset], []byte("\n"))
			d.say(place{line, ""}, "this Grafana dashboard is not valid JSON: %v", syntax)
			return nil, d.err()
		}
		d.say(place{}, "this is a Grafana dashboard: convert it with `strandline dashboard import FILE --output NAME.yaml`")
		return nil, d.err()
	}
	out := &Dashboard{}
	d.decode(top, reflect.ValueOf(out).Elem(), "")
	if len(d.list) == 0 { // a misspelt key would be missed too
		out.check(&d.faults)
	}
	if err := d.err(); err != nil {
		return nil, err
	}
	return out, nil
}

// noYAML are characters that JSON may hold as they are, and YAML escaped alone.
var noYAML = regexp.MustCompile(`[\x7f-\x{9f}\x{feff}\x{fffe}\x{ffff}]`)

// plain returns JSON in the part of it that YAML has too: two escapes may make one character in
// JSON, not in YAML. Anything else it returns as it is.
func plain(data []byte) ([]byte, bool) {
	trimmed := bytes.TrimSpace(data)
	if len(trimmed) == 0 || trimmed[0] != '{' || !json.Valid(trimmed) {
		return data, false
	}
	var v any
	d := json.NewDecoder(bytes.NewReader(trimmed))
	d.UseNumber()
	if err := d.Decode(&v); err != nil {
		return data, false
	}
	out, err := json.Marshal(v)
	if err != nil {
		return data, false
	}
	return noYAML.ReplaceAllFunc(out, func(c []byte) []byte {
		r, _ := utf8.DecodeRune(c)
		return fmt.Appendf(nil, `\u%04x`, r)
	}), true
}

// isGrafana reports whether a mapping has keys that only Grafana's dashboards have.
func isGrafana(n *yaml.Node) bool {
	if n.Kind != yaml.MappingNode {
		return false
	}
	for i := 0; i < len(n.Content); i += 2 {
		switch n.Content[i].Value {
		case "schemaVersion", "templating", "gnetId", "elements", "__inputs", "dashboard":
			return true
		}
	}
	return false
}

// Marshal writes a dashboard as a file, which Parse reads back. The error wraps ErrBadDashboard if
// that would be too large.
func Marshal(d *Dashboard) ([]byte, error) {
	var b bytes.Buffer
	e := yaml.NewEncoder(&b)
	e.SetIndent(2)
	e.CompactSeqIndent()
	if err := errors.Join(e.Encode(d), e.Close()); err != nil {
		return nil, err
	}
	if b.Len() > MaxSize {
		return nil, errTooLarge
	}
	return b.Bytes(), nil
}

// maxFaults is how many an error tells.
const maxFaults = 20

// place is where a value stood.
type place struct {
	line int
	path string
}

// faults collects what is wrong with a dashboard.
type faults struct {
	file    string
	isJSON  bool          // it has no lines worth telling
	places  map[any]place // by pointer to what was read
	list    []fault
	size    int // of the messages in list, in bytes
	omitted int // faults that are only counted
}

type fault struct {
	line int
	text string
}

// full reports whether further faults are only counted. Many faults can quote the same long value.
func (f *faults) full() bool { return f.size > MaxSize }

// say adds a fault.
func (f *faults) say(at place, format string, args ...any) {
	if f.full() {
		f.omitted++
		return
	}
	var where []string
	switch {
	case f.isJSON:
		where = []string{f.file, at.path}
	case at.line == 0:
		where = []string{f.file}
	case f.file == "":
		where = []string{"line " + strconv.Itoa(at.line)}
	default:
		where = []string{f.file + ":" + strconv.Itoa(at.line)}
	}
	where = slices.DeleteFunc(where, func(s string) bool { return s == "" })
	f.list = append(f.list, fault{at.line, strings.Join(append(where, fmt.Sprintf(format, args...)), ": ")})
	f.size += len(f.list[len(f.list)-1].text)
}

// of adds a fault of what v points to.
func (f *faults) of(v any, format string, args ...any) { f.say(f.places[v], format, args...) }

var yamlLine = regexp.MustCompile(`^yaml: (?:line (\d+): )?(.*)`)

// unread adds a fault of the YAML itself.
func (f *faults) unread(err error) {
	at, text := place{}, err.Error()
	if m := yamlLine.FindStringSubmatch(text); m != nil {
		at.line, _ = strconv.Atoi(m[1])
		text = m[2]
	}
	f.say(at, "invalid YAML: %s; quote strings that contain %q or start with a special character", text, ": ")
}

func (f *faults) err() error {
	if len(f.list) == 0 {
		return nil
	}
	sort.SliceStable(f.list, func(i, j int) bool { return f.list[i].line < f.list[j].line })
	var text strings.Builder
	shown := min(len(f.list), maxFaults)
	for _, x := range f.list[:shown] {
		text.WriteString("\n" + x.text)
	}
	if more := len(f.list) - shown + f.omitted; more > 0 {
		fmt.Fprintf(&text, "\nand %d more", more)
	}
	return fmt.Errorf("%w: %s", ErrBadDashboard, text.String()[1:])
}
