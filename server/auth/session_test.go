package auth

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/strandline-db/strandline/server/webhook/hooktest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// hashed is a bcrypt hash.
func hashed(t testing.TB, password string) string {
	t.Helper()
	h, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return string(h)
}

func summed(token string) string {
	s := sha256.Sum256([]byte(token))
	return hex.EncodeToString(s[:])
}

func made(t testing.TB, o *Options) *Authenticator {
	t.Helper()
	a, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func basicOf(name, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(name+":"+password))
}

// node is one of a cluster: all have the same records, and clocks and settings of their own.
type node struct {
	*Sessions
	clk *clock.Manual
	a   *Authenticator
}

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func newNode(t testing.TB, store Store, o *Options) *node {
	n := &node{clk: clock.NewManual(noon), a: made(t, o)}
	n.Sessions = NewSessions(store, "", n.clk)
	t.Cleanup(n.Close)
	return n
}

// in signs in by a header.
func (n *node) in(t testing.TB, header string) string {
	t.Helper()
	who, err := n.a.Identify(header)
	if err != nil {
		t.Fatal(err)
	}
	token, err := n.Open(t.Context(), who)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// who tells whom a token stands for; empty: nobody.
func (n *node) who(t testing.TB, token string) string {
	t.Helper()
	id, err := n.Identify(n.a, token)
	if (err != nil) != errors.Is(err, ErrDenied) || (err == nil) != id.InSession() {
		t.Fatal(id, err)
	}
	return strings.TrimSpace(id.Name + " " + string(id.Role))
}

// out signs out.
func (n *node) out(t testing.TB, token string) {
	t.Helper()
	id, err := n.Identify(n.a, token)
	if err != nil {
		t.Fatal(err)
	}
	if err := n.End(t.Context(), id); err != nil {
		t.Fatal(err)
	}
}

// TestSessionsAtEveryNode: a session counts at all nodes and after a restart, whatever their
// clocks say, and at none once it is ended at one.
func TestSessionsAtEveryNode(t *testing.T) {
	store := hooktest.NewStore()
	o := &Options{Users: []User{{Name: "ann", Hash: hashed(t, "pw"), Role: Read}}, Tokens: []Token{{Name: "ci", Hash: summed("tok"), Role: Admin}}}
	one, two := newNode(t, store, o), newNode(t, store, o)
	one.clk.Advance(time.Hour)
	ann, other, ci := one.in(t, basicOf("ann", "pw")), two.in(t, basicOf("ann", "pw")), two.in(t, "Bearer tok")
	again := newNode(t, store, o)
	for _, n := range []*node{one, two, again} {
		if got := []string{n.who(t, ann), n.who(t, other), n.who(t, ci)}; fmt.Sprint(got) != "[ann read ann read ci admin]" || n.Name() != one.Name() {
			t.Errorf("got %q at %q", got, n.Name())
		}
	}
	held, err := two.Identify(two.a, ann)
	if err != nil || !two.Holds(held) {
		t.Fatal(held, err)
	}
	one.out(t, ann)
	for _, n := range []*node{one, two, again} {
		if got := []string{n.who(t, ann), n.who(t, other), n.who(t, ci)}; fmt.Sprint(got) != "[ ann read ci admin]" {
			t.Errorf("after signing out: %q", got)
		}
	}
	if two.Holds(held) {
		t.Error("who was let in before goes on")
	}
	two.clk.Advance(SessionLife - time.Second)
	if got := two.who(t, other) + two.who(t, ci); got != "ann readci admin" {
		t.Errorf("before the end: %q", got)
	}
	two.clk.Advance(time.Second)
	if got := two.who(t, other) + two.who(t, ci); got != "" {
		t.Errorf("at the end: %q", got)
	}
}

// TestWithdrawnSessions: a session ends with the secret that began it, and has the role of now.
func TestWithdrawnSessions(t *testing.T) {
	pw, other := hashed(t, "pw"), hashed(t, "pw") // the same password, chosen anew
	n := newNode(t, hooktest.NewStore(), &Options{Users: []User{{Name: "ann", Hash: pw, Role: Read}}, Tokens: []Token{{Name: "ci", Hash: summed("tok"), Role: Read}}})
	ann, ci := n.in(t, basicOf("ann", "pw")), n.in(t, "Bearer tok")
	for name, c := range map[string]struct {
		o       Options
		ann, ci string
	}{
		"promoted": {Options{Users: []User{{Name: "ann", Hash: pw, Role: Admin}}, Tokens: []Token{{Name: "cd", Hash: summed("tok"), Role: Write}}}, "ann admin", "cd write"},
		"changed":  {Options{Users: []User{{Name: "ann", Hash: other, Role: Read}}, Tokens: []Token{{Name: "ci", Hash: summed("kot"), Role: Read}}}, "", ""},
		"renamed":  {Options{Users: []User{{Name: "bob", Hash: pw, Role: Read}}}, "", ""},
		"gone":     {Options{}, "", ""},
	} {
		n.a = made(t, &c.o)
		if a, b := n.who(t, ann), n.who(t, ci); a != c.ann || b != c.ci {
			t.Errorf("%s: got %q and %q", name, a, b)
		}
	}
}

// TestForgedSessions: no bit of a token may change, and another store knows it not, also with the
// same users.
func TestForgedSessions(t *testing.T) {
	o := &Options{Users: []User{{Name: "ann", Hash: hashed(t, "pw"), Role: Admin}}}
	n, elsewhere := newNode(t, hooktest.NewStore(), o), newNode(t, hooktest.NewStore(), o)
	if got := n.who(t, base64.RawURLEncoding.EncodeToString(make([]byte, tokenSize))); got != "" || n.Name() != "" {
		t.Errorf("before anybody signed in: %q at %q", got, n.Name())
	}
	token := n.in(t, basicOf("ann", "pw"))
	if got := elsewhere.who(t, token); got != "" {
		t.Errorf("elsewhere, where nobody signed in: %q", got)
	}
	if elsewhere.in(t, basicOf("ann", "pw")); elsewhere.who(t, token) != "" || elsewhere.Name() == n.Name() {
		t.Errorf("elsewhere: %q at %q", elsewhere.who(t, token), elsewhere.Name())
	}
	b, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 8 * len(b) {
		b[i/8] ^= 1 << (i % 8)
		if got := n.who(t, base64.RawURLEncoding.EncodeToString(b)); got != "" {
			t.Errorf("bit %d: %q", i, got)
		}
		b[i/8] ^= 1 << (i % 8)
	}
	if n.who(t, token+"A") != "" || n.who(t, token) != "ann admin" {
		t.Error("what is around a token counts, or the token does not")
	}
}

// TestManyEndedSessions: what is stored of them stays small, and goes once they would have expired.
func TestManyEndedSessions(t *testing.T) {
	store := hooktest.NewStore()
	n := newNode(t, store, &Options{Users: []User{{Name: "ann", Hash: hashed(t, "pw"), Role: Read}, {Name: "bob", Hash: hashed(t, "pw"), Role: Read}}})
	bob, first := n.in(t, basicOf("bob", "pw")), n.in(t, basicOf("ann", "pw"))
	var tokens []string
	for range mostEnded + 1 {
		n.clk.Advance(time.Minute)
		tokens = append(tokens, n.in(t, basicOf("ann", "pw")))
		n.out(t, tokens[len(tokens)-1])
	}
	n.clk.Advance(time.Minute)
	last := n.in(t, basicOf("ann", "pw"))
	if got := n.who(t, first) + n.who(t, last) + n.who(t, bob); got != "ann readbob read" { // the first went with the others
		t.Errorf("got %q", got)
	}
	for _, token := range tokens {
		if got := n.who(t, token); got != "" {
			t.Fatalf("%q is back", got)
		}
	}
	if all := store.Records(endedRecords); len(all) != 1 || len(all[0].Value) > 100 {
		t.Errorf("stored is %+v", all)
	}
	n.out(t, bob)
	n.clk.Advance(SessionLife)
	n.out(t, n.in(t, basicOf("bob", "pw")))
	if all := endedTable.List(store); len(all) != 1 || len(all[0].Value) != 1 {
		t.Errorf("stored is %+v", all)
	}
}

// TestSessionsAtOnce: people sign in for the first time, and out, at two nodes at once.
func TestSessionsAtOnce(t *testing.T) {
	store := hooktest.NewStore()
	o := &Options{Users: []User{{Name: "ann", Hash: hashed(t, "pw"), Role: Read}}}
	nodes := []*node{newNode(t, store, o), newNode(t, store, o)}
	tokens := make([]string, 20)
	var wg sync.WaitGroup
	for i := range tokens {
		wg.Go(func() {
			who, err := nodes[i%2].a.Identify(basicOf("ann", "pw"))
			if err == nil {
				tokens[i], err = nodes[i%2].Open(t.Context(), who)
			}
			if err == nil {
				who, err = nodes[0].Identify(nodes[0].a, tokens[i])
			}
			if err == nil {
				err = nodes[i%2].End(t.Context(), who)
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	for _, token := range tokens {
		if got := nodes[1].who(t, token); got != "" {
			t.Errorf("%q goes on", got)
		}
	}
}

// TestSessionsWithoutAMajority: nobody signs out in silence who stays signed in, and others sign in.
func TestSessionsWithoutAMajority(t *testing.T) {
	store := hooktest.NewStore()
	n := newNode(t, store, &Options{Users: []User{{Name: "ann", Hash: hashed(t, "pw"), Role: Read}}})
	token := n.in(t, basicOf("ann", "pw"))
	store.Fail(func(*model.RecordChange) error { return model.ErrUnavailable })
	id, err := n.Identify(n.a, token)
	if err != nil {
		t.Fatal(err)
	}
	if err := n.End(t.Context(), id); !errors.Is(err, model.ErrUnavailable) || n.who(t, token) != "ann read" {
		t.Errorf("got %v", err)
	}
	if got := n.who(t, n.in(t, basicOf("ann", "pw"))); got != "ann read" {
		t.Errorf("got %q", got)
	}
}

// FuzzSession: no token lets in who has not signed in.
func FuzzSession(f *testing.F) {
	n := newNode(f, hooktest.NewStore(), &Options{Tokens: []Token{{Name: "ci", Hash: summed("tok"), Role: Admin}}})
	token := n.in(f, "Bearer tok")
	f.Add(token[1:])
	f.Add(base64.RawURLEncoding.EncodeToString(make([]byte, tokenSize)))
	f.Fuzz(func(t *testing.T, shown string) {
		if got := n.who(t, shown); got != "" && strings.Split(shown, TeamsSeparator)[0] != token {
			t.Fatalf("%q is %q", shown, got)
		}
	})
}
