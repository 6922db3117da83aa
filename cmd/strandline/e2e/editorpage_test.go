package e2e

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestPageTypingBeforeEditorLoads checks that queries can be run before CodeMirror has loaded, and that
// it takes over the text, the cursor position and the focus.
//
//tier:browser
func TestPageTypingBeforeEditorLoads(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	base := proxyWith(t, serve(t, t.TempDir(), withAdmin(t)...), func(server http.Handler) *http.ServeMux {
		mux := http.NewServeMux()
		mux.HandleFunc("/assets/", func(w http.ResponseWriter, r *http.Request) {
			if strings.Contains(r.URL.Path, "codemirror") {
				select {
				case <-release:
				case <-t.Context().Done():
				}
			}
			server.ServeHTTP(w, r)
		})
		return mux
	})
	p := newTab(t)
	p.open(base + "/graph")
	p.await("the plain text field", `document.activeElement.matches('.editor textarea')`)
	p.enter("vector(7)")
	p.awaitText(".legend td", "7")
	p.press("ArrowLeft", 37, "")
	p.fill("1")
	close(release)
	p.await("CodeMirror", `document.activeElement.matches('.cm-content')`)
	p.enter("2")
	p.awaitText(".legend td", "712")
	require.Equal(t, "vector(712)", p.read(editorText))
	require.Empty(t, p.read(`faults.join()`))
}
