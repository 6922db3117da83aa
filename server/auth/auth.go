package auth

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/bcrypt"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/wal/clock"
)

// Errors of this package.
var (
	// ErrDenied: the credentials are missing or wrong. 401.
	ErrDenied = errors.New("credentials are missing or invalid")
	// ErrGuessed: too many passwords were tried for a name; nobody has looked at this one. 503.
	ErrGuessed = errors.New("too many failed sign-in attempts for this user name; retry later")
	// ErrBadOptions: a role, hash or name in Options can't be used.
	ErrBadOptions = errors.New("invalid access settings")
)

// Role is what a caller may do. Admin includes the others.
type Role string

// The roles.
const (
	Read  Role = "read"
	Write Role = "write"
	Admin Role = "admin"
)

// Allows reports whether r covers need.
func (r Role) Allows(need Role) bool { return r == need || r == Admin }

// Covered returns all roles that r covers.
func (r Role) Covered() []Role {
	return slices.DeleteFunc([]Role{Read, Write, Admin}, func(need Role) bool { return !r.Allows(need) })
}

// User is a name with the bcrypt hash of its password.
type User struct {
	Name, Hash string
	Role       Role
	Limits     quota.Limits
}

func (u *User) entry() entry { return entryOf("user", u.Name, u.Hash) }

// Token is a bearer token's SHA-256 in hex; Name is for the audit log.
type Token struct {
	Name, Hash string
	Role       Role
	Limits     quota.Limits
}

func (t *Token) entry() entry { return entryOf("token", "", strings.ToLower(t.Hash)) }

// Options lists who may call. With none, no request is let in.
type Options struct {
	Users  []User
	Tokens []Token
	Clock  clock.Clock // nil: the machine's
}

// Identity is a recognised caller. The zero value is nobody.
type Identity struct {
	Name    string
	Role    Role
	Limits  quota.Limits
	entry   entry
	session session // zero: the secret itself was shown
}

// Caller is how quotas know who was recognised.
func (i Identity) Caller() *quota.Caller {
	return &quota.Caller{ID: i.entry, Name: i.Name, Limits: i.Limits}
}

// InSession reports whether a session's token was shown, and not the secret.
func (i Identity) InSession() bool { return i.session != session{} }

// entry stands for a user or a token together with the hash of its secret.
type entry [sha256.Size]byte

func entryOf(kind, name, hash string) entry {
	return sha256.Sum256([]byte(kind + "\x00" + name + "\x00" + hash))
}

const (
	// maxCached bounds the successful checks that are remembered, and the failed ones.
	maxCached = 1024
	// Of the passwords tried for a name freeGuesses are looked at, and then one each guessEvery.
	freeGuesses = 20
	guessEvery  = 5 * time.Second
)

// Authenticator recognises callers by their Authorization header.
type Authenticator struct {
	users  map[string]User
	nobody User // whose hash stands in for that of an unknown user
	tokens map[[sha256.Size]byte]Token
	known  map[entry]Identity
	clock  clock.Clock
	key    [32]byte // of the caches: random, so that their entries tell nothing
	// guesses limits those of names, which share them: by the first byte of their keyed hashes.
	guesses [256]*rate.Limiter
	mu      struct {
		sync.Mutex
		good map[[sha256.Size]byte]Identity
		bad  map[[sha256.Size]byte]struct{}
	}
}

// New builds an Authenticator. It reports every fault at once, each wrapping
// ErrBadOptions and naming the entry, never its hash.
func New(o *Options) (*Authenticator, error) {
	a := &Authenticator{users: map[string]User{}, tokens: map[[sha256.Size]byte]Token{}, known: map[entry]Identity{}, clock: o.Clock}
	if a.clock == nil {
		a.clock = clock.Real{}
	}
	for i := range a.guesses {
		a.guesses[i] = rate.NewLimiter(rate.Every(guessEvery), freeGuesses)
	}
	a.mu.good, a.mu.bad = map[[sha256.Size]byte]Identity{}, map[[sha256.Size]byte]struct{}{}
	if _, err := rand.Read(a.key[:]); err != nil {
		return nil, err
	}
	var errs []error
	for _, u := range o.Users {
		_, repeated := a.users[u.Name]
		_, err := bcrypt.Cost([]byte(u.Hash))
		if err != nil || repeated || !known(u.Role) || u.Name == "" || strings.Contains(u.Name, ":") {
			errs = append(errs, fmt.Errorf("%w: user %q", ErrBadOptions, u.Name))
			continue
		}
		a.users[u.Name], a.nobody = u, u
		a.known[u.entry()] = Identity{Name: u.Name, Role: u.Role, Limits: u.Limits, entry: u.entry()}
	}
	for _, t := range o.Tokens {
		sum, err := hex.DecodeString(t.Hash)
		if err != nil || len(sum) != sha256.Size || !known(t.Role) {
			errs = append(errs, fmt.Errorf("%w: token %q", ErrBadOptions, t.Name))
			continue
		}
		a.tokens[[sha256.Size]byte(sum)] = t
		a.known[t.entry()] = Identity{Name: t.Name, Role: t.Role, Limits: t.Limits, entry: t.entry()}
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return a, nil
}

// Holds reports whether who was recognised, perhaps by another Authenticator, still
// would be and may do need: the user or token is listed with the same secret.
func (a *Authenticator) Holds(id Identity, need Role) bool {
	now, ok := a.known[id.entry]
	return ok && now.Role.Allows(need)
}

func known(r Role) bool { return r == Read || r == Write || r == Admin }

// Identify returns the caller for the value of an Authorization header, or fails with ErrDenied or
// ErrGuessed. The schemes are Basic, Bearer and InfluxDB's Token, which contains either a token or
// name:password. Tokens are compared by their hash, so the time taken reveals nothing about them.
func (a *Authenticator) Identify(header string) (Identity, error) {
	scheme, cred, _ := strings.Cut(header, " ")
	switch influx := strings.EqualFold(scheme, "Token"); {
	case influx || strings.EqualFold(scheme, "Bearer"):
		if t, ok := a.tokens[sha256.Sum256([]byte(cred))]; ok {
			return a.known[t.entry()], nil
		}
		if influx && strings.Contains(cred, ":") {
			return a.password([]byte(cred))
		}
	case strings.EqualFold(scheme, "Basic"):
		if raw, err := base64.StdEncoding.DecodeString(cred); err == nil {
			return a.password(raw)
		}
	}
	return Identity{}, ErrDenied
}

// password checks name:password with bcrypt once, and afterwards with a keyed hash, because bcrypt
// would add tens of milliseconds to every write. A wrong password counts as one guess, however often
// a client with outdated credentials repeats it.
func (a *Authenticator) password(raw []byte) (Identity, error) {
	sum := a.keyed(raw)
	a.mu.Lock()
	id, good := a.mu.good[sum]
	_, bad := a.mu.bad[sum]
	a.mu.Unlock()
	switch {
	case good:
		return id, nil
	case bad:
		return Identity{}, ErrDenied
	}
	name, pass, _ := strings.Cut(string(raw), ":")
	if !a.guesses[a.keyed([]byte(name))[0]].AllowN(a.clock.Now(), 1) {
		return Identity{}, ErrGuessed
	}
	u, ok := a.users[name]
	if !ok {
		u = a.nobody // about as slow as a wrong password, so that time does not tell who exists
	}
	if bcrypt.CompareHashAndPassword([]byte(u.Hash), []byte(pass)) != nil || !ok {
		remember(a, a.mu.bad, sum, struct{}{})
		return Identity{}, ErrDenied
	}
	id = a.known[u.entry()]
	remember(a, a.mu.good, sum, id)
	return id, nil
}

// remember keeps the outcome of a check in one of the caches of a.
func remember[V any](a *Authenticator, cache map[[sha256.Size]byte]V, sum [sha256.Size]byte, outcome V) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(cache) >= maxCached {
		clear(cache)
	}
	cache[sum] = outcome
}

func (a *Authenticator) keyed(b []byte) [sha256.Size]byte {
	m := hmac.New(sha256.New, a.key[:])
	m.Write(b)
	return [sha256.Size]byte(m.Sum(nil))
}
