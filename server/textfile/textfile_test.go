package textfile

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

func encoded(t *testing.T, e encoding.Encoding, text string) string {
	t.Helper()
	out, err := e.NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// TestRead: however a text was saved, it is the same.
func TestRead(t *testing.T) {
	const want = "name: métrique\r\n"
	var zipped, packed bytes.Buffer
	z := gzip.NewWriter(&zipped)
	p, err := zstd.NewWriter(&packed)
	if err != nil {
		t.Fatal(err)
	}
	_, err1 := z.Write([]byte("\ufeff" + want))
	_, err2 := p.Write([]byte(want))
	if err := errors.Join(err1, err2, z.Close(), p.Close()); err != nil {
		t.Fatal(err)
	}
	for how, saved := range map[string]string{
		"plain": want, "with a mark": "\ufeff" + want, "gzip": zipped.String(), "zstd": packed.String(),
		"pzstd":    "\x50\x2a\x4d\x18\x00\x00\x00\x00" + packed.String(),
		"UTF-16LE": encoded(t, unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), want), "UTF-16BE": encoded(t, unicode.UTF16(unicode.BigEndian, unicode.UseBOM), want),
	} {
		name := filepath.Join(t.TempDir(), "f")
		if err := os.WriteFile(name, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := Read(name); err != nil || string(got) != want {
			t.Errorf("%s: got %q %v", how, got, err)
		}
	}
}

func TestReadNamesTheLine(t *testing.T) {
	name := filepath.Join(t.TempDir(), "f")
	for text, want := range map[string]string{"a\nb: \xe9\n": ":2: the input is not valid UTF-8", "a\rb: \xe9\r": ":2: the input is not valid UTF-8", "\x1f\x8bxxxxxxxxxx": "gzip",
		"\x28\xb5\x2f\xfd\x00": "truncated or corrupt", "PK\x03\x04": "decompress the input"} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Read(name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v", text, err)
		}
	}
	if got, err := Read(filepath.Join(t.TempDir(), "none")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %q %v", got, err)
	}
}

func TestSecret(t *testing.T) {
	name := filepath.Join(t.TempDir(), "f")
	for _, saved := range []string{"ab", "\ufeffab\r\n", "\xff\xfea\x00b\x00\r\x00\n\x00"} {
		if err := os.WriteFile(name, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := Secret(name); err != nil || got != "ab" {
			t.Errorf("%q: got %q %v", saved, got, err)
		}
	}
}

func TestOneDocument(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "---\na: 1\n": "", "a: 1\n---\n": "", "a: 1\n...\n": "", "a: [\n": "",
		"a: 1\n---\n# more\nretention: 30d\n": "line 4: a second YAML document", "a: 1\n---\nb: [\n": "yaml",
	} {
		if err := OneDocument([]byte(text)); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

// TestLineEnds: lines may end in a carriage return alone, if all do.
func TestLineEnds(t *testing.T) {
	for text, want := range map[string]string{"a\rb\r": "a\nb\n", "a\r\nb\r\n": "a\r\nb\r\n", "a\rb\nc\n": "a\rb\nc\n", "a": "a", "": ""} {
		r, err := NewReader(strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(r); err != nil || string(got) != want {
			t.Errorf("%q: got %q %v", text, got, err)
		}
	}
}

func TestCheckAliases(t *testing.T) {
	for text, size := range map[string]int{
		"abc":                                   5, // the document, the scalar and its 3 bytes
		"[&a abc, *a, *a]":                      14,
		"[&a [x, x], &b [*a, *a], [*b, *b]]":    41,
		"{&k key: &v value, *k : *v, other: 1}": 30,
	} {
		var doc yaml.Node
		if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
			t.Fatal(err)
		}
		if CheckAliases(&doc, size) != nil || CheckAliases(&doc, size-1) == nil {
			t.Errorf("%s: the expanded size is not %d", text, size)
		}
	}
}

// FuzzCheckAliases checks that an accepted document can be expanded within the limit.
func FuzzCheckAliases(f *testing.F) {
	f.Add("&a [*a]")
	f.Add("a: &a [x, y]\nb: &b [*a, *a]\nc: {<<: *b}")
	f.Fuzz(func(t *testing.T, text string) {
		left := 1000
		var doc yaml.Node
		if yaml.Unmarshal([]byte(text), &doc) != nil || CheckAliases(&doc, left) != nil {
			return
		}
		for todo := []*yaml.Node{&doc}; len(todo) > 0; todo = todo[1:] {
			n := cmp.Or(todo[0].Alias, todo[0])
			if left -= 1 + len(n.Value); left < 0 {
				t.Fatal("the document expands beyond the limit")
			}
			todo = append(todo, n.Content...)
		}
	})
}

func TestSpreadsheetsAreNamed(t *testing.T) {
	header := "PK\x03\x04" + strings.Repeat("\x00", 26)
	for file, want := range map[string]string{
		header + "[Content_Types].xml":                                    "save it as CSV",
		header + "xl/workbook.xml":                                        "save it as CSV",
		header + "mimetypeapplication/vnd.oasis.opendocument.spreadsheet": "save it as CSV",
		"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1":                                "save it as CSV",
		header + "data.csv":                                               "decompress the input",
		"PK\x03\x04":                                                      "decompress the input",
	} {
		_, err := NewReader(strings.NewReader(file))
		require.ErrorContains(t, err, want)
	}
}
