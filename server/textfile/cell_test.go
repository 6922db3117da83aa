package textfile

import (
	"encoding/csv"
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

// cells maps texts to their fields. The tests of the web UI's CSV download use the same file.
func cells(t testing.TB) (fields map[string]string) {
	data, err := os.ReadFile("testdata/cells.json")
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(data, &fields))
	return fields
}

func TestAppendCell(t *testing.T) {
	for text, want := range cells(t) {
		require.Equal(t, want, string(AppendCell(nil, text)))
	}
}

func TestCellTextKeepsForeignText(t *testing.T) {
	for _, field := range []string{"'s-Hertogenbosch", `C:\u0041`, "007", "=a", "'quoted'", "5 o'clock"} {
		require.Equal(t, field, CellText(field))
	}
}

// FuzzCell checks that a cell is read back unchanged and that no part of it starts a formula.
func FuzzCell(f *testing.F) {
	for text := range cells(f) {
		f.Add(text)
	}
	unsafe := regexp.MustCompile(`(^|[;\t\r\n])[\s"]*[=+\-@]|^\s*\d+$`)
	f.Fuzz(func(t *testing.T, text string) {
		if !utf8.ValidString(text) {
			t.Skip()
		}
		row, err := csv.NewReader(strings.NewReader(string(AppendCell([]byte("a,"), text)))).Read()
		require.NoError(t, err)
		require.Len(t, row, 2)
		require.NotRegexp(t, unsafe, row[1])
		require.Equal(t, text, CellText(strings.TrimSpace(row[1])))
	})
}
