package api_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
)

// deleting are options by which what is to be deleted is noted.
func deleting(deleted *[]string) *api.Options {
	return &api.Options{
		Delete: func(_ context.Context, d *api.Deletion) error {
			for _, ms := range d.Selectors {
				*deleted = append(*deleted, fmt.Sprint(d.MinT, d.MaxT, ms))
			}
			return nil
		},
		Purge: func(context.Context) error { return nil },
		Snapshot: func(_ context.Context, skipHead bool) (string, error) {
			return fmt.Sprintf("20260102T030405Z-%016x", map[bool]int{true: 1}[skipHead]), nil
		},
	}
}

// TestDeleteIsCareful: what could delete more than is meant is refused, unlike upstream, and of a
// request with a fault nothing is done.
func TestDeleteIsCareful(t *testing.T) {
	var deleted []string
	f := newFixture(t, deleting(&deleted))
	for params, want := range map[string]string{
		"match[]={}": "non-empty matcher", "match[]=up&match[]=up{": "match[]", "match[]=up&strt=5": `unknown parameter \"strt\"`, "match[]={a!=%22b%22}": "non-empty matcher", "match[]=up&dry_run=x": "dry_run",
	} {
		if resp, body := f.ours(t, call{"POST", "admin/tsdb/delete_series?" + params, ""}.request(t)); resp.StatusCode != 400 || !strings.Contains(string(body), want) {
			t.Errorf("%s: %d %s", params, resp.StatusCode, body)
		}
	}
	if len(deleted) > 0 {
		t.Errorf("%s was deleted", deleted)
	}
	_, body := f.ours(t, call{"POST", "admin/tsdb/snapshot?skip_head=true", ""}.request(t))
	if !regexp.MustCompile(`^{"status":"success","data":{"name":"\d{8}T\d{6}Z-0{15}1"}}$`).Match(body) {
		t.Errorf("%s", body)
	}
	none := newFixture(t, nil)
	for _, path := range []string{"delete_series?match[]=up", "clean_tombstones", "snapshot"} {
		if resp, body := none.ours(t, call{"POST", "admin/tsdb/" + path, ""}.request(t)); resp.StatusCode != 400 {
			t.Errorf("%s without storage: %d %s", path, resp.StatusCode, body)
		}
	}
}

// TestTryDelete counts each series once, whatever selects it.
func TestTryDelete(t *testing.T) {
	var deleted []string
	o := deleting(&deleted)
	f := newFixture(t, o)
	o.TryDelete = func(ctx context.Context, d *api.Deletion) (*api.Deleted, error) {
		return api.CountDeletion(ctx, f.store, d)
	}
	for params, want := range map[string]string{
		"match[]=up&match[]=up": "3,\"samples\":63", "match[]=up&match[]={__name__=~%22up|lat%22}&start=1000&end=1016": "4,\"samples\":8", "match[]=nosuch": "0,\"samples\":0",
	} {
		_, body := f.ours(t, call{"POST", "admin/tsdb/delete_series?dry_run=1&" + params, ""}.request(t))
		if string(body) != `{"status":"success","data":{"series":`+want+`,"bytes":0}}` {
			t.Errorf("%s: %s", params, body)
		}
	}
	o.TryDelete = func(context.Context, *api.Deletion) (*api.Deleted, error) {
		return nil, errors.Join(model.ErrUnavailable)
	}
	if resp, body := f.ours(t, call{"POST", "admin/tsdb/delete_series?dry_run=1&match[]=up", ""}.request(t)); resp.StatusCode != 503 {
		t.Errorf("%d %s", resp.StatusCode, body)
	}
	if len(deleted) > 0 {
		t.Errorf("a dry run deleted %s", deleted)
	}
}
