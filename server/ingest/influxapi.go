package ingest

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/shard/model/scope"
)

const (
	// maxInfluxQuery is the maximum length of the q parameter, in bytes.
	maxInfluxQuery = 4 << 10
	// SHOW DATABASES lists at most maxDatabases names of at most maxDatabaseName bytes.
	maxDatabases    = 1000
	maxDatabaseName = 255
)

var (
	createDatabase = regexp.MustCompile(`(?i)^create\s+database\s+(?:if\s+not\s+exists\s+)?(?:"([^"]+)"|(\S+))`)
	showDatabases  = regexp.MustCompile(`(?i)^show\s+databases$`)

	errInfluxQL = fmt.Errorf("%w: the only supported InfluxQL statements are CREATE DATABASE and SHOW DATABASES: query with PromQL at /api/v1/query", ErrMalformed)
)

type influxResult struct {
	ID     int            `json:"statement_id"`
	Series []influxSeries `json:"series,omitempty"`
}

type influxSeries struct {
	Name    string     `json:"name"`
	Columns []string   `json:"columns"`
	Values  [][]string `json:"values"`
}

// influxQuery responds to the statements that clients send before they write.
func (h *Handler) influxQuery(ctx *fasthttp.RequestCtx) {
	if !ctx.IsGet() && !ctx.IsPost() {
		ctx.Response.Header.Set("Allow", "GET, POST")
		h.answer(ctx, protocolText, fasthttp.StatusMethodNotAllowed, "InfluxQL requests must use GET or POST")
		return
	}
	param := func(name string) string {
		return cmp.Or(string(ctx.QueryArgs().Peek(name)), string(ctx.PostArgs().Peek(name)))
	}
	owner := scope.Of(ctx).String()
	h.databases.add(owner, param("db"))
	result, err := h.databases.execute(owner, param("q"))
	if err != nil {
		h.conclude(ctx, protocolText, err)
		return
	}
	httpjson.Write(ctx, fasthttp.StatusOK, map[string]any{"results": []influxResult{result}})
}

// influxDatabases has the database names that clients have used since the server started. A database
// is only a label, so writes do not depend on this list. It exists for clients that look for their
// database before they write. The owner of a name is the text of the client's scope, and other scopes do
// not see it. The zero value is ready, and it is safe for concurrent use.
type influxDatabases struct {
	mu struct {
		sync.Mutex
		names map[influxDatabase]struct{}
	}
}

type influxDatabase struct {
	owner [sha256.Size]byte
	name  string
}

func (d *influxDatabases) add(owner, name string) {
	if name == "" || len(name) > maxDatabaseName {
		return
	}
	db := influxDatabase{sha256.Sum256([]byte(owner)), strings.Clone(name)}
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, known := d.mu.names[db]; known {
		return
	}
	if d.mu.names == nil || len(d.mu.names) == maxDatabases {
		d.mu.names = map[influxDatabase]struct{}{}
	}
	d.mu.names[db] = struct{}{}
}

func (d *influxDatabases) list(owner string) influxSeries {
	d.mu.Lock()
	defer d.mu.Unlock()
	rows, sum := [][]string{}, sha256.Sum256([]byte(owner))
	for db := range d.mu.names {
		if db.owner == sum {
			rows = append(rows, []string{db.name})
		}
	}
	slices.SortFunc(rows, slices.Compare)
	return influxSeries{Name: "databases", Columns: []string{"name"}, Values: rows}
}

// execute runs one statement, which may end with a semicolon.
func (d *influxDatabases) execute(owner, q string) (influxResult, error) {
	statement, rest, _ := strings.Cut(q, ";")
	if statement = strings.TrimSpace(statement); len(q) > maxInfluxQuery || strings.TrimSpace(rest) != "" {
		return influxResult{}, errInfluxQL
	}
	if showDatabases.MatchString(statement) {
		return influxResult{Series: []influxSeries{d.list(owner)}}, nil
	}
	m := createDatabase.FindStringSubmatch(statement)
	if m == nil {
		return influxResult{}, errInfluxQL
	}
	d.add(owner, cmp.Or(m[1], m[2]))
	return influxResult{}, nil
}
