package dashboards

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/strandline-db/strandline/server/internal/versioned"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// Options of a Service. Nil and zero values mean the defaults named here.
type Options struct {
	Store  Store  // required
	Folder string // with files; empty: there is none
	// Shipped has additional built-in dashboards in its root directory. New reads them, and fails if one is invalid. It is optional.
	Shipped fs.FS
	// OmitServerDashboards omits the built-in dashboards about Strandline itself, for a server whose metrics are not stored.
	OmitServerDashboards bool
	// Import converts a dashboard of another product. Its errors wrap ErrBadDashboard. Required.
	Import func([]byte) (*Imported, error)
	// Export writes a dashboard, with its id, for another product. Its errors wrap ErrBadDashboard.
	// Required.
	Export func(id string, d *Dashboard) ([]byte, []Note, error)
	// Node lets a request wait for the changes that other nodes have acknowledged. Default: a standalone server.
	Node topology.Node
}

// Service knows all dashboards: those that are shipped, files and stored ones. Where some have the
// same id, a file goes before a stored one, and that before a shipped one.
type Service struct {
	o       Options
	folder  folder
	shipped atomic.Pointer[[]entry]
	mu      struct {
		sync.Mutex
		stored map[string]map[string]entry // by key prefix and ID, as they were last listed, without their texts
	}
}

// Sources of dashboards.
const (
	fromShipped = "shipped"
	fromFile    = "file"
	fromStore   = "stored"
)

// entry is a dashboard in a list.
type entry struct {
	ID          string   `json:"id"`
	Title       string   `json:"title"`
	Description string   `json:"description,omitempty"`
	Tags        []string `json:"tags,omitempty"`
	Source      string   `json:"source"`
	Version     string   `json:"version,omitempty"` // of a stored one
	Team        string   `json:"team,omitempty"`    // that has stored it
	Shared      bool     `json:"shared,omitempty"`  // with all teams
	Error       string   `json:"error,omitempty"`   // why it can't be opened
	text        []byte   // YAML, as it was written
}

// New returns a Service. It starts nothing that would have to be closed.
func New(o *Options) (*Service, error) {
	if o == nil || o.Store == nil || o.Import == nil || o.Export == nil {
		return nil, fmt.Errorf("%w: Store, Import and Export are required", ErrBadOptions)
	}

	s := &Service{o: *o}
	if o.Node == nil {
		s.o.Node = topology.Standalone{}
	}
	s.mu.stored = map[string]map[string]entry{}
	s.SetFolder(o.Folder)
	if err := s.SetShipped(o.Shipped); err != nil {
		return nil, err
	}
	return s, nil
}

// SetShipped changes Options.Shipped, unless one of the dashboards is invalid. It is safe for concurrent use.
func (s *Service) SetShipped(files fs.FS) error {
	builtIn, err := fs.Sub(shipped, "shipped")
	if err != nil {
		return err
	}
	list, err := withShipped(nil, builtIn)
	if err != nil {
		return err
	}
	if s.o.OmitServerDashboards {
		list = slices.DeleteFunc(list, func(e entry) bool { return slices.Contains(e.Tags, "strandline") })
	}

	if files != nil {
		if list, err = withShipped(list, files); err != nil {
			return err
		}
	}
	s.shipped.Store(&list)
	return nil
}

// withShipped adds the dashboards in the root directory of files to a list. They replace those with the same ID.
func withShipped(list []entry, files fs.FS) ([]entry, error) {
	dir, err := fs.ReadDir(files, ".")
	if err != nil {
		return nil, err
	}

	for _, d := range dir {
		name := d.Name()
		id, isDashboard := idOf(name)
		if !isDashboard || d.IsDir() {
			continue
		}
		if !validID(id) {
			return nil, fmt.Errorf("%s: %w: rename the file", name, ErrBadID)
		}

		text, err := fs.ReadFile(files, name)
		if err != nil {
			return nil, err
		}
		e, err := entryOf(id, fromShipped, name, text)
		if err != nil {
			return nil, err
		}
		list = slices.DeleteFunc(list, func(other entry) bool { return other.ID == id })
		list = append(list, e)
	}
	return list, nil
}

// SetFolder changes Options.Folder. Safe for concurrent use.
func (s *Service) SetFolder(dir string) { s.folder.set(dir) }

// entryOf reads a dashboard for the list; name is for its errors. With one the entry says so too.
func entryOf(id, source, name string, text []byte) (entry, error) {
	e := entry{ID: id, Title: id, Source: source, text: text}
	d, err := Parse(name, text)
	if err != nil {
		return e.broken(err), err
	}
	if _, isJSON := plain(text); isJSON {
		if e.text, err = Marshal(d); err != nil {
			return e.broken(err), err
		}
	}
	e.Title, e.Description, e.Tags = d.Title, d.Description, d.Tags
	return e, nil
}

// broken returns the entry as one that can't be opened.
func (e entry) broken(err error) entry {
	e.Error = strings.TrimPrefix(err.Error(), ErrBadDashboard.Error()+": ")
	return e
}

// list returns all dashboards by title. The error tells why files are missing from it.
func (s *teamService) list() ([]entry, error) {
	files, err := s.folder.read()
	byID := map[string]entry{}
	list := slices.Clone(files)
	for _, e := range files {
		byID[e.ID] = e
	}
	for _, e := range s.stored() {
		if f, hidden := byID[e.ID]; hidden {
			e = e.broken(fmt.Errorf("a file with the same ID takes precedence (%s): rename the file, or delete this dashboard", f.Title))
		}
		byID[e.ID] = e
		list = append(list, e)
	}
	for _, e := range *s.shipped.Load() {
		if _, hidden := byID[e.ID]; !hidden {
			list = append(list, e)
		}
	}
	sort.SliceStable(list, func(i, j int) bool {
		a, b := &list[i], &list[j]
		return cmp.Or(cmp.Compare(strings.ToLower(a.Title), strings.ToLower(b.Title)), cmp.Compare(a.ID, b.ID)) < 0
	})
	return list, err
}

// stored returns the stored dashboards. It parses only those that have changed.
func (s *teamService) stored() []entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := map[string]entry{}
	var list []entry
	for _, r := range s.o.Store.Records(s.set.Prefix) {
		id := strings.TrimPrefix(r.Key, s.set.Prefix)
		e, ok := s.mu.stored[s.set.Prefix][id]
		if !ok || e.Version != versioned.Version(&r) {
			e = storedEntry(&r)
			e.text = nil
		}
		now[id] = e
		list = append(list, s.withOwner(e))
	}
	s.mu.stored[s.set.Prefix] = now
	return list
}

// withOwner sets the team of a stored dashboard, and whether it is shared.
func (s *teamService) withOwner(e entry) entry {
	e.Team = s.team
	e.Shared = s.isShared(e.ID)
	return e
}

func storedEntry(r *model.Record) entry {
	id := r.Key[strings.LastIndex(r.Key, "/")+1:]
	e := entry{ID: id, Title: id, Source: fromStore}
	text, err := versioned.Unpack(r.Value)
	if err != nil {
		e = e.broken(err)
	} else {
		e, _ = entryOf(id, fromStore, "", text) // the entry has the error
	}
	e.Version = versioned.Version(r)
	return e
}

// find returns the dashboard with an ID, including its text.
func (s *teamService) find(id string) (entry, error) {
	files, err := s.folder.read()
	for _, e := range files {
		if e.ID == id {
			return e, nil
		}
	}
	if r, ok := s.set.Get(id); ok {
		return s.withOwner(storedEntry(&r)), nil
	}
	for _, e := range *s.shipped.Load() {
		if e.ID == id {
			return e, nil
		}
	}
	if err != nil { // it may be one of those files
		return entry{}, fmt.Errorf("%w; %w", ErrNotFound, err)
	}
	return entry{}, ErrNotFound
}

// save stores a dashboard, YAML or JSON, as a new one or, if version is not empty, in the place of that.
// It returns the version that it has now.
func (s *teamService) save(ctx context.Context, id, version string, text []byte) (string, error) {
	if !validID(id) {
		return "", ErrBadID
	}
	rev, err := revision(version)
	if err != nil {
		return "", err
	}
	e, err := entryOf(id, fromStore, "", text)
	if err != nil {
		return "", err
	}
	if was, err := s.find(id); err == nil && was.Source == fromFile {
		return "", ErrFile
	}
	rev, err = s.put(ctx, id, rev, e.text)
	return strconv.FormatUint(rev, 10), err
}

// remove deletes a stored dashboard, if it still has that version; empty: whichever it has.
func (s *teamService) remove(ctx context.Context, id, version string) error {
	r, ok := s.set.Get(id)
	rev, err := revision(version)
	if err != nil {
		return err
	}
	if version == "" {
		rev = r.Rev
	}
	if ok {
		return s.delete(ctx, id, rev)
	}
	e, err := s.find(id)
	if err == nil && e.Source == fromShipped {
		return ErrShipped
	} else if err == nil {
		return ErrFile
	}
	return err
}

func revision(version string) (uint64, error) {
	if version == "" {
		return 0, nil
	}
	rev, err := strconv.ParseUint(version, 10, 64)
	if err != nil || rev == 0 {
		return 0, fmt.Errorf("%w: version: %.60q was not issued by this server: omit it for a new dashboard", ErrBadDashboard, version)
	}
	return rev, nil
}

var idPattern = regexp.MustCompile(`^[A-Za-z0-9][\w.-]{0,63}$`)

// validID reports whether a dashboard may have this id; "import" is a path beside them.
func validID(id string) bool { return idPattern.MatchString(id) && id != "import" }
