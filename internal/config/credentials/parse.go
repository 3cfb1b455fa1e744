package credentials

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/xdg-go/scram"
	"github.com/xdg-go/stringprep"
	"golang.org/x/crypto/bcrypt"

	"github.com/oncegate/oncegate/internal/config/input"
)

// The mechanisms, by their SASL names.
const (
	Plain       = "PLAIN"
	ScramSHA256 = "SCRAM-SHA-256"
	ScramSHA512 = "SCRAM-SHA-512"
)

// hashes holds the hash function of each SCRAM mechanism.
var hashes = map[string]scram.HashGeneratorFcn{ScramSHA256: scram.SHA256, ScramSHA512: scram.SHA512}

// iterations is the number of SCRAM iterations for a password that the file holds
// in plain text. It is the lowest number that brokers accept.
const iterations = 4096

// user holds the secrets of one user.
type user struct {
	passwords []string // the forms of one password; see forms
	bcrypt    []byte   // nil for none
	scram     map[string]scram.StoredCredentials
}

// maxForms is the maximum number of forms of a password.
const maxForms = 2

var (
	comment = regexp.MustCompile(`^(#|＃)`)
	// otherComment matches how comments and lists begin in other kinds of files.
	otherComment = regexp.MustCompile(`^(;+|//+|!|%|--?|/?\*+|<!--|(?i:rem))\s`)
	// oddName matches a name that may be a part of a comment, or be in quotes.
	oddName = regexp.MustCompile(`^([;!%"'“‘<]|//|--|/\*)|\s#`)
)

// line is a line that may be an account.
type line struct {
	n    int
	text string
}

// parse reads a file of users. doubts are warnings about ambiguous lines. Doubts and errors name the
// line, and contain no secret.
func parse(raw []byte) (users map[string]*user, doubts []string, err error) {
	lines, err := linesOf(raw)
	if err != nil {
		return nil, nil, err
	}
	users = make(map[string]*user)
	for _, l := range lines {
		doubt, err := addLine(users, l.text)
		if err != nil && isExact(l.text) {
			if err == errForm {
				return nil, nil, fmt.Errorf("line %d is not user:secret", l.n)
			}
			return nil, nil, fmt.Errorf("line %d: %w", l.n, err)
		}
		if err != nil {
			doubt = "it is ignored: " + err.Error()
		}
		if doubt != "" {
			doubts = append(doubts, fmt.Sprintf("line %d: %s", l.n, doubt))
		}
	}
	if len(users) == 0 {
		return nil, nil, errors.New(strings.Join(append(doubts, "it names no user"), "; "))
	}
	return users, doubts, nil
}

// linesOf returns the lines without comments. Those with spaces around the name come last, so that
// they never take the place of an exact one.
func linesOf(raw []byte) ([]line, error) {
	text, err := input.Text(raw)
	if err != nil {
		return nil, err
	}
	var exact, spaced []line
	lines := bufio.NewScanner(bytes.NewReader(text))
	for n := 1; lines.Scan(); n++ {
		l := line{n, strings.TrimRight(lines.Text(), "\r")}
		name, _, hasColon := strings.Cut(l.text, ":")
		start := input.Trim(l.text)
		switch {
		case start == "", comment.MatchString(start):
		case !hasColon && (strings.HasPrefix(start, ";") || strings.HasPrefix(start, "//")):
		case input.Trim(name) == name:
			exact = append(exact, l)
		default:
			spaced = append(spaced, l)
		}
	}
	if lines.Err() != nil {
		return nil, errors.New("a line is too long")
	}
	return append(exact, spaced...), nil
}

// addLine adds the secret in a line to its user. After an error, users is unchanged.
func addLine(users map[string]*user, text string) (doubt string, err error) {
	name, secret, _ := strings.Cut(text, ":")
	name = input.Trim(name)
	switch {
	case otherComment.MatchString(name) && secret != "":
		return "it is taken for a comment, and is no account; begin a comment with #", nil
	case name == "" || input.Unquote(secret) == "":
		return "", errForm
	}
	u := users[name]
	if u == nil {
		u = &user{scram: make(map[string]scram.StoredCredentials)}
	}
	doubt, err = u.add(secret)
	if err != nil {
		return "", err
	}
	users[name] = u
	if oddName.MatchString(name) {
		doubt = "it is a working account, and all before the colon is its name; begin a comment with #, and write a name without quotes"
	}
	return doubt, nil
}

// isExact reports whether a line is unambiguous. A mistake in such a line stops Oncegate. A line with
// spaces, quotes or a changed hash is ambiguous: it could be an odd name with a plain password.
func isExact(text string) bool {
	name, secret, _ := strings.Cut(text, ":")
	if name == "" || secret == "" || exactHash.MatchString(secret) {
		return true
	}
	return input.Trim(name) == name && input.Clean(secret) == secret && !otherHash.MatchString(secret)
}

var exactHash = regexp.MustCompile(`^(\$[0-9a-zA-Z-]+\$|\{[A-Z0-9]+\}|SCRAM-.*=\[.*\]$)`)

var (
	errForm   = errors.New("it is not user:secret")
	errTwice  = errors.New("the user has another secret of this kind already")
	errScheme = errors.New("the password is hashed in a way that is not supported: use bcrypt (htpasswd -B), Kafka's SCRAM-SHA-256=[…] or SCRAM-SHA-512=[…], or the password itself")
)

// otherHash matches the other kinds of hashes that crypt and htpasswd write. If
// they counted as plain passwords, anyone who has read the file could log in.
// It also matches a hash whose $ were doubled for Docker Compose, and SCRAM without its brackets.
var otherHash = regexp.MustCompile(`^(\$[0-9a-zA-Z-]+\$|\$\$2[a-z]\$\$|\{[A-Z0-9]+\}|(?i:SCRAM-SHA-[0-9]+ ?[=$]))`)

var scramSecret = regexp.MustCompile(`^((?i:SCRAM)-[^= ]*) ?= ?\[(.*)\],?$`)

// add reads what follows the colon. doubt is not empty if that may be meant in two ways.
func (u *user) add(secret string) (doubt string, err error) {
	// Spaces, quotes and a comment can't be a part of a hash.
	hash := strings.TrimPrefix(input.Clean(trailingComment.ReplaceAllString(secret, "")), "{bcrypt}")
	if found := scramSecret.FindStringSubmatch(hash); found != nil {
		return "", u.addScram(strings.ToUpper(found[1]), found[2])
	}
	switch {
	case !isBcrypt(hash) && otherHash.MatchString(hash):
		return "", errScheme
	case u.passwords != nil || u.bcrypt != nil:
		return "", errTwice
	case isBcrypt(hash):
		u.bcrypt = []byte(hash)
		return "", nil
	}
	u.passwords = forms(secret)
	switch {
	case strings.Contains(secret, "\r"):
		return "a carriage return and what follows it are a part of the password; give all lines the same ending", nil
	case trailingComment.MatchString(secret), input.Clean(secret) == "":
		return "the # and what follows it are a part of the password; move a comment to a line of its own, or hash the password", nil
	case input.Clean(secret) != secret:
		return "spaces or quotes around the password are a part of it; remove them, or hash the password", nil
	case !utf8.ValidString(secret):
		return "the password is not UTF-8, as clients send it; save the file as UTF-8", nil
	}
	return "", nil
}

var trailingComment = regexp.MustCompile(`\s#.*`)

// forms returns the texts that count as the password. The first is exact. The second is only for
// SCRAM, where some clients normalise a password (SASLprep).
func forms(exact string) []string {
	if prepared, err := stringprep.SASLprep.Prepare(exact); err == nil && prepared != exact {
		return []string{exact, prepared}
	}
	return []string{exact}
}

func (u *user) addScram(mechanism, fields string) error {
	hash, ok := hashes[mechanism]
	if !ok {
		return errScheme
	}
	if _, ok := u.scram[mechanism]; ok {
		return errTwice
	}
	if strings.Contains(fields, "]") {
		return errors.New("it has several secrets: give each a line of its own")
	}
	stored, err := parseScram(fields, hash().Size())
	if err != nil {
		return fmt.Errorf("%s=[…]: %w", mechanism, err)
	}
	u.scram[mechanism] = stored
	return nil
}

func isBcrypt(secret string) bool {
	_, err := bcrypt.Cost([]byte(secret))
	return err == nil
}

// parseScram reads the fields between the brackets. size is the length of the hash
// in bytes.
func parseScram(text string, size int) (c scram.StoredCredentials, err error) {
	for one := range strings.SplitSeq(text, ",") {
		name, value, _ := strings.Cut(input.Trim(one), "=")
		var b []byte
		switch name {
		case "iterations":
			c.Iters, err = strconv.Atoi(value)
			if err != nil {
				return c, errors.New("iterations is not a number")
			}
			continue
		case "salt", "stored_key", "server_key":
			b, err = base64.StdEncoding.DecodeString(value)
			if err != nil {
				return c, fmt.Errorf("%s is not base64", name)
			}
		default:
			return c, errors.New("the only fields are salt, stored_key, server_key and iterations")
		}
		switch name {
		case "salt":
			c.Salt = string(b)
		case "stored_key":
			c.StoredKey = b
		case "server_key":
			c.ServerKey = b
		}
	}
	switch {
	case c.Salt == "":
		return c, errors.New("salt is missing")
	case len(c.StoredKey) != size || len(c.ServerKey) != size:
		return c, fmt.Errorf("stored_key and server_key must have %d bytes", size)
	case c.Iters < iterations:
		return c, fmt.Errorf("iterations is below %d", iterations)
	}
	return c, nil
}
