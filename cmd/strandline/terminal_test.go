package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
)

func TestEscapingWriter(t *testing.T) {
	for in, want := range map[string]string{
		"a\tb\r\né€😀\n":          "a\tb\r\né€😀\n",
		"\x1b[2J\a\u009b\x7f\rx": `\u001b[2J\u0007\u009b\u007f\u000dx`,
		"\x9b2J\xe2\x1b.":        "\ufffd2J\ufffd" + `\u001b.`,
	} {
		var out strings.Builder
		_, err := fmt.Fprint(&escapingWriter{w: &out}, in)
		require.NoError(t, err)
		require.Equal(t, want, out.String())
	}
	var out strings.Builder
	w := &escapingWriter{w: &out}
	for _, b := range []byte("é\u009b😀\r\n") {
		_, err := w.Write([]byte{b})
		require.NoError(t, err)
	}
	require.Equal(t, `é\u009b😀`+"\r\n", out.String(), "characters and line endings that span writes")
}

func TestQueryOutputIsInert(t *testing.T) {
	for _, c := range []struct{ data, table, csv string }{
		{`"vector","result":[{"metric":{"__name__":"=1+1"},"value":[1.001,"-Inf"]}]`, `{"=1+1"}  1970-01-01T00:00:01.001Z  -Inf`, `"{""=1+1""}",1970-01-01T00:00:01.001Z,-Inf`},
		{`"vector","result":[{"metric":{"__name__":"a:b","\u001b\n":"\u202e"},"value":[0,"-1"]}]`, `a:b{"\x1b\n"="\u202e"}  1970-01-01T00:00:00.000Z  -1`, `"a:b{""\x1b\n""=""\u202e""}",1970-01-01T00:00:00.000Z,-1`},
		{`"string","result":[0,"\t-1+1"]`, `string  1970-01-01T00:00:00.000Z  ?-1+1`, "string,1970-01-01T00:00:00.000Z,'\t-1+1"},
	} {
		a := &client.Response{Data: json.RawMessage(`{"resultType":` + c.data + `}`)}
		var table, csv strings.Builder
		require.NoError(t, writeTable(&table, a))
		require.NoError(t, writeCSV(&csv, a))
		require.Equal(t, c.table, strings.Split(table.String(), "\n")[1])
		require.Equal(t, c.csv, strings.Split(csv.String(), "\n")[1])
	}
}

// TestCommandsEscapeServerText runs commands against a server with escape sequences in every field.
//
//tier:long
func TestCommandsEscapeServerText(t *testing.T) {
	const text = `"\u001b[2J` + "\u009b" + `mark"`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/error") {
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprintf(w, `{"status":"error","error":%s}`, text)
			return
		}
		fmt.Fprintf(w, `{"status":"success","warnings":[%[1]s],"trace":{"name":%[1]s},"data":{"node":%[1]s,"resultType":"vector",
			"result":[{"metric":{"__name__":%[1]s},"value":[1,%[1]s]}],"dashboards":[{"title":%[1]s}],"groups":[{"name":%[1]s,"rules":[{"query":%[1]s}]}]}}`, text)
	}))
	defer server.Close()
	for _, args := range []string{
		"query a --trace --server URL", "query a --format csv --server URL", "query a --format json --server URL", "query a --server URL/error",
		"dashboard list --server URL", "cluster status --server URL", "compare --server URL/error --with URL",
		"delete --match a --server URL/error", "import --from URL/error --server URL",
	} {
		out, _ := exec.Command(binary, strings.Fields(strings.ReplaceAll(args, "URL", server.URL))...).CombinedOutput()
		require.Contains(t, string(out), "mark", args)
		require.False(t, strings.ContainsAny(string(out), "\x1b\u009b"), "%s: %q", args, out)
	}
}
