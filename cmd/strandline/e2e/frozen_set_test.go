package e2e

import (
	"archive/tar"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
)

// frozenDir has the data that each release has written. Its README describes the files.
const frozenDir = "testdata/frozen"

// frozenSet describes the archive of one release.
type frozenSet struct {
	Version  string                 `json:"version"`
	MaxLevel int                    `json:"maxLevel"`
	Command  string                 `json:"command"`
	Made     time.Time              `json:"made"` // All samples of the ledgers are older.
	Stores   map[string]frozenStore `json:"stores"`
	Checks   map[string]frozenCheck `json:"checks"`
}

// frozenStore is a directory of the archive.
type frozenStore struct {
	Kind   string   `json:"kind"`
	Config string   `json:"config,omitempty"` // the configuration file with which to serve it
	Checks []string `json:"checks,omitempty"` // keys of frozenSet.Checks
}

// The kinds of stores. Each has a ledger.json, and these subdirectories.
const (
	frozenStandalone = "standalone" // data, and bucket if it uses one
	frozenBackup     = "backup"     // backup, and bucket if it refers to one
	frozenBucket     = "bucket"     // bucket, whose continuous backup is restored
	frozenTier       = "tier"       // bucket, whose tier objects are restored
	frozenCluster    = "cluster"    // n1, n2 and n3
	frozenForwarding = "forwarding" // data; the ledger has only the undelivered samples
	frozenPair       = "pair"       // east and west, after a failover to west
	frozenTeams      = "teams"      // data
	frozenOwnership  = "ownership"  // data
)

// frozenCheck is a request and its expected response.
type frozenCheck struct {
	// Source is "ledger" if the expectation follows from the writes, and "release" if it is the response of the release.
	Source   string   `json:"source"`
	Token    string   `json:"token,omitempty"`
	Path     string   `json:"path"`
	Contains []string `json:"contains,omitempty"` // parts of the response
	Result   []string `json:"result,omitempty"`   // see frozenResult
}

// verify returns an error unless a server responds as expected.
func (c frozenCheck) verify(t *testing.T, s *strandline) error {
	status, text := rulerClient{t: t, s: s, token: c.Token}.sendOnce(http.MethodGet, c.Path, "")
	if status != http.StatusOK {
		return fmt.Errorf("%s: %d %s", c.Path, status, text)
	}
	for _, part := range c.Contains {
		if !strings.Contains(text, part) {
			return fmt.Errorf("%s lacks %s: %s", c.Path, part, text)
		}
	}
	if c.Result == nil {
		return nil
	}

	if got := frozenResult(t, text); !slices.Equal(got, c.Result) {
		return fmt.Errorf("%s:\n got %q\nwant %q", c.Path, got, c.Result)
	}
	return nil
}

// frozenResult returns a sorted line for each series in the response to a query or to /api/v1/series. It rounds the values to
// 12 digits, because the last bits of a computed value can depend on the CPU and on the version of Prometheus.
func frozenResult(t *testing.T, response string) (lines []string) {
	t.Helper()
	var list struct{ Data []map[string]string }
	if json.Unmarshal([]byte(response), &list) == nil {
		for _, series := range list.Data {
			lines = append(lines, frozenSeriesName(series))
		}
		slices.Sort(lines)
		return lines
	}

	var query struct {
		Data struct{ Result []frozenSeries }
	}
	require.NoError(t, json.Unmarshal([]byte(response), &query), response)
	for _, series := range query.Data.Result {
		line := frozenSeriesName(series.Metric)
		for _, p := range series.Values {
			line += fmt.Sprintf(" %.12g@%d", p.Value, p.Time/1000)
		}
		if p := series.Value; p != nil {
			line += fmt.Sprintf(" %.12g", p.Value)
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return lines
}

// publishedRelease is a row of the table of versions on the upgrade page.
type publishedRelease struct {
	version, commit string
	maxLevel        int
}

func publishedReleases(t *testing.T) (releases []publishedRelease) {
	t.Helper()
	page, err := os.ReadFile("../manual/upgrading.md")
	require.NoError(t, err)

	row := regexp.MustCompile("(?m)^\\| ([0-9.]+) \\| `([0-9a-f]+)` \\| [0-9-]+ \\| ([0-9]+) \\|$")
	for _, cells := range row.FindAllStringSubmatch(string(page), -1) {
		level, err := strconv.Atoi(cells[3])
		require.NoError(t, err)
		releases = append(releases, publishedRelease{version: cells[1], commit: cells[2], maxLevel: level})
	}
	require.NotEmpty(t, releases, "upgrading.md has no table of versions")
	slices.Reverse(releases)
	return releases
}

func readFrozenSet(t *testing.T, version string) (set *frozenSet) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(frozenDir, version+".json"))
	require.NoError(t, err, "release %s has no frozen data; run make freeze RELEASE=COMMIT", version)
	require.NoError(t, json.Unmarshal(text, &set))
	return set
}

// frozenZerosKey is the PAX record with the number of zeros that follow the content of a file. The archive omits the preallocated
// space of a WAL segment, which can be 64 MiB.
const frozenZerosKey = "STRANDLINE.zeros"

// eachFile calls visit for each entry of the archive whose name has a prefix. The name of a directory ends with a slash.
func (set *frozenSet) eachFile(t *testing.T, prefix string, visit func(name string, content []byte, zeros int)) {
	t.Helper()
	file, err := os.Open(filepath.Join(frozenDir, set.Version+".tar.zst"))
	require.NoError(t, err)
	defer file.Close()
	decoder, err := zstd.NewReader(file, zstd.WithDecoderConcurrency(1))
	require.NoError(t, err)
	defer decoder.Close()

	for archive := tar.NewReader(decoder); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		require.NoError(t, err)
		if !strings.HasPrefix(header.Name, prefix) {
			continue
		}

		content := make([]byte, header.Size)
		_, err = io.ReadFull(archive, content)
		require.NoError(t, err)
		zeros, err := strconv.Atoi(cmp.Or(header.PAXRecords[frozenZerosKey], "0"))
		require.NoError(t, err)
		visit(header.Name, content, zeros)
	}
}

// frozenCopy is a store in a temporary directory.
type frozenCopy struct {
	frozenStore
	set    *frozenSet
	dir    string
	ledger *frozenLedger
	checks map[string]frozenCheck
}

func (set *frozenSet) extract(t *testing.T, store string) *frozenCopy {
	t.Helper()
	require.Contains(t, set.Stores, store)
	root := t.TempDir()
	set.eachFile(t, store+"/", func(name string, content []byte, zeros int) {
		path := filepath.Join(root, name)
		if strings.HasSuffix(name, "/") {
			require.NoError(t, os.Mkdir(path, 0o700))
			return
		}
		require.NoError(t, os.WriteFile(path, content, 0o600))
		require.NoError(t, os.Truncate(path, int64(len(content)+zeros)))
	})

	f := &frozenCopy{frozenStore: set.Stores[store], set: set, dir: filepath.Join(root, store), checks: map[string]frozenCheck{}}
	for _, name := range f.Checks {
		require.Contains(t, set.Checks, name)
		f.checks[name] = set.Checks[name]
	}

	text, err := os.ReadFile(f.path("ledger.json"))
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &f.ledger))
	return f
}

func (f *frozenCopy) path(name string) string { return filepath.Join(f.dir, name) }

// write stores the description, and the contents of dir without owners and times.
func (set *frozenSet) write(t *testing.T, dir string) {
	t.Helper()
	var compressed bytes.Buffer
	// The stores share most of their files, which a large window stores only once.
	encoder, err := zstd.NewWriter(&compressed, zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithWindowSize(32<<20))
	require.NoError(t, err)
	archive := tar.NewWriter(encoder)
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if entry.IsDir() {
			return archive.WriteHeader(&tar.Header{Name: name + "/", Mode: 0o700})
		}

		content, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		header := &tar.Header{Name: name, Mode: 0o600}
		if strings.HasSuffix(name, ".wal") {
			used := bytes.TrimRight(content, "\x00")
			header.PAXRecords = map[string]string{frozenZerosKey: strconv.Itoa(len(content) - len(used))}
			content = used
		}
		header.Size = int64(len(content))
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		_, err = archive.Write(content)
		return err
	}))
	require.NoError(t, errors.Join(archive.Close(), encoder.Close()))

	var description bytes.Buffer
	text := json.NewEncoder(&description)
	text.SetEscapeHTML(false)
	text.SetIndent("", "  ")
	require.NoError(t, text.Encode(set))

	require.NoError(t, os.WriteFile(filepath.Join(frozenDir, set.Version+".tar.zst"), compressed.Bytes(), 0o644))
	require.NoError(t, os.WriteFile(filepath.Join(frozenDir, set.Version+".json"), description.Bytes(), 0o644))
}

// formatVersionOf returns the version in the FORMAT file of a data directory, which is its feature level plus one.
func formatVersionOf(t *testing.T, dir string) int {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "FORMAT"))
	require.NoError(t, err)

	var format struct{ Version int }
	require.NoError(t, json.Unmarshal(text, &format))
	return format.Version
}
