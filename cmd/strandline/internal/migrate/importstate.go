package migrate

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/selector"
	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/shard/model"
)

// statePath returns the file with the progress of the import that the words identify.
func statePath(words ...string) string {
	dir, err := os.UserCacheDir()
	if err != nil {
		dir = os.TempDir()
	}
	name := sha256.Sum256([]byte(strings.Join(words, "\n")))
	return filepath.Join(dir, "strandline", fmt.Sprintf("import-%x", name[:8]))
}

// has reports whether the server returns a sample that was sent to it.
func (m *importer) has(ctx context.Context, w transfer.Witness) bool {
	if len(w.Key) == 0 {
		return false
	}
	var match []string
	model.KeyLabels(w.Key).Range(func(l labels.Label) { match = append(match, fmt.Sprintf("%q=%q", l.Name, l.Value)) })
	a, err := m.reader.Query(ctx, "/api/v1/query", url.Values{"query": {selector.Join(match)}, "time": {fmt.Sprintf("%d.%03d", w.T/1000, w.T%1000)}})
	if err != nil {
		return false
	}
	var r client.Result
	var list []json.RawMessage
	return json.Unmarshal(a.Data, &r) == nil && json.Unmarshal(r.Result, &list) == nil && len(list) > 0
}
