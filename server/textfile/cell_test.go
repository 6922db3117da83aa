package textfile

import (
	"encoding/csv"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

var cells = map[string]string{
	"node": "node", "10.0.0.1:9100": "10.0.0.1:9100", "mariadb-1": "mariadb-1", "n1": "n1", "/var": "/var", "a=b": "a=b", "": "",
	"'s-Hertogenbosch": "'s-Hertogenbosch", `C:\users`: `C:\users`,
	"=1+1": "'=1+1", "+Inf": "'+Inf", "-a": "'-a", "@a": "'@a", "'=a": "''=a", "a;=b": `"a;'=b"`, "a\t\"@b": "\"a\t'\"\"@b\"",
	"007": "'007", "'007": "''007", "1e5": "'1e5", "0.5": "'0.5", ".5": "'.5", "1-2": "'1-2", "12:30": "'12:30", "(5)": "'(5)",
	"192.168.100.200": "'192.168.100.200", "$5": "'$5", "CHF 5": "'CHF 5", "MARCH1": "'MARCH1", "Sept-2": "'Sept-2",
	"Dezember 2024": "'Dezember 2024", "true": "'true", "#N/A": "'#N/A",
	`a,"b"`: `"a,""b"""`, "a\r\nb": "\"a\\u000d\nb\"", " =a ": `\u0020=a\u0020`, "\x1b[2J": `\u001b[2J`, `\u001b`: `\u005cu001b`,
}

func TestAppendCell(t *testing.T) {
	for text, want := range cells {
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
	for text := range cells {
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
