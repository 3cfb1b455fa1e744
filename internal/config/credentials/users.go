package credentials

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/xdg-go/scram"
	"golang.org/x/crypto/bcrypt"
)

// Users holds the users of a file.
type Users struct {
	byName map[string]*user
	doubts []string
	cost   int    // of the slowest bcrypt hash, 0 where there is none
	key    []byte // random, for mac: nobody outside this process can compute its results

	mu       sync.Mutex
	derived  map[string]scram.StoredCredentials // from plain passwords, by mechanism, form and user
	verified map[string][]byte                  // the HMAC of each password that bcrypt has accepted, by user
}

func newUsers(byName map[string]*user) *Users {
	u := &Users{
		byName:   byName,
		key:      make([]byte, 32),
		derived:  make(map[string]scram.StoredCredentials),
		verified: make(map[string][]byte),
	}
	rand.Read(u.key)
	for _, one := range byName {
		if cost, err := bcrypt.Cost(one.bcrypt); err == nil {
			u.cost = max(u.cost, cost)
		}
	}
	return u
}

// ErrRefused means that the user is not known or the secret is wrong. It doesn't
// tell which.
var ErrRefused = errors.New("the user is not known, or the secret is wrong")

// Exchange is one client's authentication.
type Exchange struct {
	user string
	step func(token []byte) (resp []byte, done bool, err error)
}

// Start begins the authentication of a client from that host. It returns nil if
// the mechanism is not one of Mechanisms.
func (u *Users) Start(mechanism, from string) *Exchange {
	for _, m := range u.Mechanisms() {
		switch {
		case m != mechanism:
		case m == Plain:
			e := &Exchange{}
			e.step = func(token []byte) (_ []byte, _ bool, err error) {
				e.user, err = u.plain(from, token)
				return nil, err == nil, err
			}
			return e
		default:
			return u.startScram(m)
		}
	}
	return nil
}

// Step takes a client's token and returns the response. When done is true, the client
// is logged in as User. An error ends the exchange; it contains no secret.
func (e *Exchange) Step(token []byte) (resp []byte, done bool, err error) { return e.step(token) }

// User returns the name that the client has sent, or "" before that. The name is
// not verified until Step returns done.
func (e *Exchange) User() string { return e.user }

// plain takes the one token of PLAIN: authorization id, user and password,
// separated by zero bytes.
func (u *Users) plain(from string, token []byte) (name string, err error) {
	parts := strings.Split(string(token), "\x00")
	if len(parts) != 3 || parts[1] == "" || parts[2] == "" {
		return "", errors.New("the PLAIN token does not have the form of RFC 4616")
	}
	authzID, name, password := parts[0], parts[1], parts[2]
	if authzID != "" && authzID != name {
		return name, errors.New("the client wants to act for another user")
	}
	if !u.isKnownPassword(name, password) && !u.checkBcrypt(from, name, password) {
		return name, ErrRefused
	}
	return name, nil
}

// isKnownPassword reports whether a password is known to be right without bcrypt.
func (u *Users) isKnownPassword(name, password string) bool {
	mac := u.mac(password)
	want := u.byName[name].password(0)
	matches := hmac.Equal(u.mac(want), mac) && want != "" // it takes the same time for every name
	u.mu.Lock()
	defer u.mu.Unlock()
	return hmac.Equal(u.verified[name], mac) || matches
}

// password returns a form of the user's password, or "" if there is no such user or form.
func (one *user) password(form int) string {
	if one == nil || form >= len(one.passwords) {
		return ""
	}
	return one.passwords[form]
}

func (u *Users) mac(text string) []byte {
	h := hmac.New(sha256.New, u.key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

// checkBcrypt checks a password with bcrypt. That is slow on purpose, so a right password
// is checked only once: many clients log in together after a restart. A refusal
// takes the same time for known and unknown names, so that guessing reveals none.
func (u *Users) checkBcrypt(from, name, password string) bool {
	if u.cost == 0 {
		return false // nobody has a bcrypt hash
	}
	done := guesses.wait(from, name)
	defer done()
	if u.isKnownPassword(name, password) { // another client of this user was first
		return true
	}
	one := u.byName[name]
	if one == nil || one.bcrypt == nil {
		dummyCompare(u.cost, password)
		return false
	}
	if bcrypt.CompareHashAndPassword(one.bcrypt, []byte(password)) == nil {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.verified[name] = u.mac(password)
		return true
	}
	// Each cost takes twice as long as the one below: this adds up to u.cost.
	for cost, _ := bcrypt.Cost(one.bcrypt); cost < u.cost; cost++ {
		dummyCompare(cost, password)
	}
	return false
}

// dummyCompare takes as long as comparing a password with a hash of that cost.
func dummyCompare(cost int, password string) {
	hash := fmt.Appendf(nil, "$2a$%02d$%s", cost, strings.Repeat("a", 53))
	bcrypt.CompareHashAndPassword(hash, []byte(password))
}

// startScram runs a conversation for each form of the password. They share salt and nonce, so their
// first responses are equal. The client's proof fits at most one of them.
func (u *Users) startScram(mechanism string) *Exchange {
	e, nonce := &Exchange{}, rand.Text()
	var conversations []*scram.ServerConversation
	for form := range maxForms {
		server, err := hashes[mechanism].NewServer(func(name string) (scram.StoredCredentials, error) {
			e.user = name
			return u.credentialsOf(mechanism, name, form)
		})
		if err == nil {
			conversations = append(conversations, server.WithNonceGenerator(func() string { return nonce }).NewConversation())
		}
	}
	e.step = func(token []byte) (resp []byte, done bool, err error) {
		err = ErrRefused
		for _, conversation := range conversations {
			text, stepErr := conversation.Step(string(token))
			switch {
			case stepErr != nil || conversation.Done() && !conversation.Valid():
			case conversation.Done() && conversation.AuthzID() != "" && conversation.AuthzID() != e.user:
				return nil, false, errors.New("the client wants to act for another user")
			case err != nil:
				resp = []byte(text)
				done = conversation.Done()
				err = nil
			}
		}
		return resp, done, err
	}
	return e
}

// credentialsOf returns the credentials that SCRAM compares with. For an unknown
// user or form it returns some that fit no password, so that guessing reveals no names.
func (u *Users) credentialsOf(mechanism, name string, form int) (scram.StoredCredentials, error) {
	one := u.byName[name]
	if one != nil {
		if stored, ok := one.scram[mechanism]; ok {
			return stored, nil
		}
	}
	factors := scram.KeyFactors{Salt: string(u.mac(mechanism + "\x00" + name)[:16]), Iters: iterations}
	if one.password(form) == "" {
		size := hashes[mechanism]().Size()
		none := scram.StoredCredentials{KeyFactors: factors, StoredKey: make([]byte, size), ServerKey: make([]byte, size)}
		rand.Read(none.StoredKey)
		return none, nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	key := fmt.Sprint(mechanism, " ", form, " ", name)
	if stored, ok := u.derived[key]; ok {
		return stored, nil
	}
	client, err := hashes[mechanism].NewClientUnprepped(name, one.password(form), "") // as Kafka does
	if err != nil {
		return scram.StoredCredentials{}, err
	}
	stored, err := client.GetStoredCredentialsWithError(factors)
	if err == nil {
		u.derived[key] = stored
	}
	return stored, err
}
