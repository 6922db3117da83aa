package app

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// TestOpenAPIIsTrue: a server answers what its description says, and by no other method.
//
//tier:long
func TestOpenAPIIsTrue(t *testing.T) {
	addr, stop := runServer(t, testConfig(t, t.TempDir()))
	ask := func(method, path string) (int, string) {
		req, err := http.NewRequest(method, "http://"+addr+path, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatalf("%s %s: %v", method, path, err)
		}
		defer res.Body.Close()
		text, err := io.ReadAll(res.Body)
		if err != nil {
			t.Fatal(err)
		}
		return res.StatusCode, string(text)
	}
	_, text := ask("GET", "/api/v1/openapi.yaml")
	var doc struct{ Paths map[string]map[string]any }
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil || len(doc.Paths) < 50 {
		t.Fatalf("%d paths, %v", len(doc.Paths), err)
	}
	for path, methods := range doc.Paths {
		if path == "/-/quit" {
			continue
		}
		for _, method := range []string{"GET", "POST", "PUT", "DELETE"} {
			code, text := ask(method, strings.NewReplacer("{id}", "x", "{name}", "job").Replace(path))
			taken := code != http.StatusMethodNotAllowed && !strings.Contains(text, "no such path")
			if code == http.StatusUpgradeRequired { // a WebSocket, which begins with GET
				taken = method == "GET"
			}
			if _, told := methods[strings.ToLower(method)]; told != taken {
				t.Errorf("%s %s: described %v, but the answer is %d %.200s", method, path, told, code, text)
			}
		}
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
}
