package filedata

import (
	"bytes"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/encoding/charmap"

	"github.com/strandline-db/strandline/server/ingest"
)

// CSV is the format of comma-, semicolon- and tab-separated files.
const CSV ingest.Format = "csv"

// detectLines is the number of lines that Detect classifies.
const detectLines = 50

var (
	influxExport   = regexp.MustCompile(`^\s*# (INFLUXDB EXPORT|DDL\s|DML\s)`)
	jsonStart      = regexp.MustCompile(`^\s*(\[\s*)?\{\s*"[^"]*"\s*:`)
	expositionLine = regexp.MustCompile(`^([a-zA-Z_:][\w:]*|[\w:]*\s*\{.*\})\s+[-+]?([\d.]\S*|(?i:nan|inf\w*))(\s+[-\d][\d.e+]*)?(\s+# .*)?$`)
	influxLine     = regexp.MustCompile(`^(\\.|[^ ,;\t"])+(,(\\.|[^ ,=])+=(\\.|[^ ,])+)* +(\\.|[^ ,={;\t])+=[-\d."tTfF]`)
)

// Detect returns CSV or ingest.LineProtocol if the name and the start of a file indicate that format.
// Otherwise it returns "", and the file is for ingest.Guess.
func Detect(name string, head []byte) ingest.Format {
	if influxExport.Match(head) {
		return ingest.LineProtocol
	}
	if jsonStart.Match(head) {
		return ""
	}
	var lines, exposition, influx, delimited int
	for line := range bytes.Lines(head) {
		switch line = bytes.TrimSpace(line); {
		case len(line) == 0 || line[0] == '#':
			continue
		case expositionLine.Match(line):
			exposition++
		case influxLine.Match(line):
			influx++
		case bytes.ContainsAny(line, ",;\t"):
			delimited++
		}
		if lines++; lines == detectLines {
			break
		}
	}
	extension := filepath.Ext(strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(name), ".gz"), ".zst"))
	switch {
	case slices.Contains([]string{".csv", ".tsv"}, extension) && exposition+influx < lines:
		return CSV
	case influx > exposition && influx >= delimited:
		return ingest.LineProtocol
	case delimited > max(exposition, 1):
		return CSV
	}
	return ""
}

// Decode converts text from a single-byte encoding, such as windows-1252, to UTF-8.
func Decode(r io.Reader, encoding string) (io.Reader, error) {
	normalize := strings.NewReplacer(" ", "", "-", "", "_", "", "cp", "windows", "ibm code page", "windows", "latin1", "iso88591")
	name := normalize.Replace(strings.ToLower(encoding))
	if name == "" || name == "utf8" {
		return r, nil
	}
	for _, e := range charmap.All {
		if normalize.Replace(strings.ToLower(fmt.Sprint(e))) == name {
			return e.NewDecoder().Reader(r), nil
		}
	}
	return nil, fmt.Errorf("--encoding: expected a single-byte encoding such as windows-1252, iso-8859-15 or macintosh, got %q; convert other encodings to UTF-8 with iconv", encoding)
}
