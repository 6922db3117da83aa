package main

import (
	"cmp"
	"io/fs"
	"net/url"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/web"
)

// TestReleasedManualLinks follows the page names of earlier releases, and the links in their alerts and web UI.
func TestReleasedManualLinks(t *testing.T) {
	ui, err := web.New()
	require.NoError(t, err)
	for link := range strings.FieldsSeq(read(t, "testdata/released-manual-links.txt")) {
		var request fasthttp.RequestCtx
		request.Request.SetRequestURI("/" + link)
		name := string(request.QueryArgs().Peek("page"))
		require.True(t, ui.Handle(&request), link)
		target, err := url.Parse(cmp.Or(string(request.Response.Header.Peek("Location")), link))
		require.NoError(t, err, link)
		page := read(t, "manual/"+target.Query().Get("page")+".md")
		require.Contains(t, anchors(page), target.Query().Get("at"), link)

		var printed strings.Builder
		cmd := newRoot()
		cmd.SetOut(&printed)
		cmd.SetArgs([]string{"manual", name})
		require.NoError(t, cmd.Execute(), link)
		require.Equal(t, page, printed.String(), link)
	}
}

// TestWebUILinksToManual checks that the manual pages and anchors that the web UI links to exist.
func TestWebUILinksToManual(t *testing.T) {
	const dir = "../../server/web/src"
	call := regexp.MustCompile(`manualLink\((?:'([^']*)'(?:, '([^']*)')?\))?|manual\?page=`)
	// These files build links from the manual's own contents.
	computed := map[string]bool{"manual.ts": true, "reader.tsx": true, "find.tsx": true}
	checked := 0
	err := fs.WalkDir(os.DirFS(dir), ".", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasPrefix(path.Ext(file), ".ts") {
			return err
		}
		for _, m := range call.FindAllStringSubmatch(read(t, path.Join(dir, file)), -1) {
			page, anchor := m[1], m[2]
			if page == "" {
				if !computed[file] {
					t.Errorf("%s: call manualLink with string literals, so that the link can be checked", file)
				}
				continue
			}
			checked++
			if text, err := os.ReadFile("manual/" + page + ".md"); err != nil {
				t.Errorf("%s: %s: %v", file, m[0], err)
			} else if !anchors(string(text))[anchor] {
				t.Errorf("%s: %s: the page has no such heading", file, m[0])
			}
		}
		return nil
	})
	if err != nil || checked == 0 {
		t.Fatalf("checked %d links: %v", checked, err)
	}
}
