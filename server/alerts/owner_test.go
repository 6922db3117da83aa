package alerts

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model/scope"
)

func (w *world) editor(name, team, scopeText string) auth.Identity {
	s, err := scope.FromString(scopeText)
	require.NoError(w.t, err)
	return auth.Identity{Name: name, Role: auth.Editor, Team: team, Scope: s}
}

// savedAccess gives a subscription the scope with which it was created.
func savedAccess(o *auth.Owner) (*auth.Access, error) {
	if o == nil {
		return &auth.Access{}, nil
	}
	s, err := scope.FromString(o.Scope)
	return auth.NewAccess(o.Author.Team, s), err
}

func TestSubscriptionFollowsTheAccessOfItsTeam(t *testing.T) {
	inBubble(t, func(w *world) {
		var access atomic.Pointer[auth.Authenticator]
		rotations := 0
		reload := func(id auth.Identity) {
			rotations++
			a, err := auth.New(&auth.Options{Tokens: []auth.Token{
				{Name: id.Name, Hash: strings.Repeat("0123456789"[rotations:][:1], 64), Role: id.Role, Team: id.Team,
					Scope: id.Scope, Everything: id.Scope == nil}}})
			require.NoError(w.t, err)
			access.Store(a)
		}
		w.caller = w.editor("ann", "shop", `{instance=~"x|y"}`)
		reload(w.caller)
		n := w.open(true, func(o *Options) {
			o.AccessOf = func(owner *auth.Owner) (*auth.Access, error) { return access.Load().AccessOf(owner) }
		})
		id := w.subscribe(n, subscribe)
		require.Empty(w.t, w.store.Records(prefixSubscription), "earlier releases would evaluate it without its scope")
		w.values = map[string]float64{"x": 11, "y": 12, "z": 13}
		w.until(time.Minute)
		told := []string{"1: firing x 11, firing y 12"}
		w.expect("within the scope", w.told(), told)

		reload(w.editor("ann", "shop", ""))
		w.until(2 * time.Minute)
		w.expect("with a wider scope", w.told(), told)

		w.caller = w.editor("ann", "shop", `{instance="x"}`)
		reload(w.caller)
		w.until(3 * time.Minute)
		told = append(told, "2: resolved y 12")
		w.expect("with a narrower scope", w.told(), told)
		w.expect("state", w.show(n, id).State, "firing")

		reload(w.editor("ann", "bank", ""))
		w.values["x"] = 0
		w.until(6 * time.Minute)
		w.expect("while suspended", w.told(), told)
		require.Contains(w.t, w.show(n, id).LastError, "suspended because")

		reload(w.caller)
		w.until(7 * time.Minute)
		w.expect("after access is restored", w.told(), append(told, "3: resolved x 11"))
	})
}

func TestTeamsHaveSeparateSubscriptions(t *testing.T) {
	inBubble(t, func(w *world) {
		n := w.open(true, func(o *Options) { o.AccessOf, o.MaxSubscriptions = savedAccess, 1 })
		callers := []auth.Identity{w.editor("ann", "shop", `{instance="x"}`), w.editor("ann", "bank", ""), {Role: auth.Admin}}
		var ids []string
		for _, w.caller = range callers {
			ids = append(ids, w.subscribe(n, subscribe))
			code, _ := w.call(n, "POST", pathSubscribe, subscribe)
			w.expect("above the limit", code, 422)
		}
		w.values = map[string]float64{"x": 11}
		w.until(time.Minute)
		// visible reports for each subscription whether it is listed, and requires all routes to agree.
		visible := func(caller auth.Identity) (list []bool) {
			w.caller = caller
			_, all := w.call(n, "GET", pathSubscribe, "")
			_, circuits := w.call(n, "GET", pathCircuits, "")
			require.Equal(w.t, strings.Count(all, `"createdBy"`)+strings.Count(all, ids[2]), strings.Count(circuits, `"delivered":1,`))
			for _, id := range ids {
				listed := strings.Contains(all, id)
				list = append(list, listed)
				require.Equal(w.t, listed, strings.Contains(circuits, id))
				if !listed {
					for _, method := range []string{"GET", "DELETE"} {
						code, _ := w.call(n, method, pathSubscribe+"/"+id, "")
						w.expect(method, code, 404)
					}
				}
			}
			return list
		}
		w.expect("shop", visible(callers[0]), []bool{true, false, false})
		w.expect("bank", visible(callers[1]), []bool{false, true, false})
		w.expect("admin", visible(callers[2]), []bool{true, true, true})
		w.expect("no team", visible(w.editor("eve", "", "")), []bool{false, false, true})
		w.expect("scope without a team", visible(w.editor("eve", "", `{instance="x"}`)), []bool{false, false, false})
		code, _ := w.call(n, "POST", pathSubscribe, subscribe)
		w.expect("creation without a team", code, 403)

		for scopeText, want := range map[string]string{``: "firing", `{instance="x"}`: "firing", `{instance="x",job="a"}`: "unknown"} {
			w.caller = w.editor("bob", "shop", scopeText)
			v := w.show(n, ids[0])
			w.expect("state for "+scopeText, v.State, want)
			w.expect("has alerts", len(v.Alerts) > 0, want == "firing")
		}
		for scopeText, want := range map[string]int{`{instance="x",job="a"}`: 403, `{instance="y"}`: 404} {
			w.caller = w.editor("ann", "shop", scopeText)
			code, _ = w.call(n, "DELETE", pathSubscribe+"/"+ids[0], "")
			w.expect("deletion with the scope "+scopeText, code, want)
		}
		w.caller = w.editor("bob", "shop", "")
		code, _ = w.call(n, "DELETE", pathSubscribe+"/"+ids[0], "")
		w.expect("deletion by another member", code, 200)
		require.Len(w.t, w.store.Records(prefixAll), 2)
	})
}

func TestNodeWithOtherTeamsUsesTheSavedScope(t *testing.T) {
	for name, accessOf := range map[string]func(*auth.Owner) (*auth.Access, error){
		"team is missing":   (*auth.Authenticator)(nil).AccessOf,
		"team has no scope": func(*auth.Owner) (*auth.Access, error) { return &auth.Access{}, nil },
	} {
		inBubble(t, func(w *world) {
			n := w.open(true, func(o *Options) {
				o.AccessOf = accessOf
				o.TeamDiffers = func(string) bool { return true }
			})
			w.caller = w.editor("ann", "shop", `{instance="x"}`)
			w.subscribe(n, subscribe)
			w.values = map[string]float64{"x": 11, "y": 12}
			w.until(time.Minute)
			w.expect("notifications if the "+name, w.told(), []string{"1: firing x 11"})
		})
	}
}

func TestSlowTeamDoesNotDelayOthers(t *testing.T) {
	inBubble(t, func(w *world) {
		n := w.open(true, func(o *Options) {
			query := o.Query
			o.AccessOf = savedAccess
			o.Query = func(ctx context.Context, expr string, t time.Time) (promql.Vector, error) {
				if scope.Of(ctx) != nil {
					<-ctx.Done()
				}
				return query(ctx, expr, t)
			}
		})
		w.caller = w.editor("ann", "slow", `{instance="x"}`)
		for range 8 {
			w.subscribe(n, subscribe)
		}
		w.caller = w.editor("bob", "fast", "")
		w.subscribe(n, subscribe)
		w.values = map[string]float64{"x": 11}
		w.until(time.Minute)
		w.expect("told", w.told(), []string{"1: firing x 11"})
	})
}
