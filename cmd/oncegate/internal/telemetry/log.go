package telemetry

import (
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/oncegate/oncegate/internal/report/notice"
)

// The page reads the log, so that no warning can miss it. A warning that has no kind gives no all-clear.

// Read returns a logger that writes to log, and also shows its warnings on the page, whatever log's level is.
func (w *Warnings) Read(log *zap.Logger) *zap.Logger {
	return log.WithOptions(zap.WrapCore(func(printing zapcore.Core) zapcore.Core {
		return zapcore.NewTee(printing, &logReader{page: w})
	}))
}

// logReader is a zapcore.Core that passes log lines to the page.
type logReader struct {
	page   *Warnings
	fields []zapcore.Field
}

// Enabled includes the level info, since such a line may end a warning.
func (r *logReader) Enabled(level zapcore.Level) bool { return level >= zapcore.InfoLevel }

func (r *logReader) Sync() error { return nil }

func (r *logReader) With(fields []zapcore.Field) zapcore.Core {
	return &logReader{page: r.page, fields: slices.Concat(r.fields, fields)}
}

func (r *logReader) Check(e zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if r.Enabled(e.Level) {
		return checked.AddCore(e, r)
	}
	return checked
}

func (r *logReader) Write(e zapcore.Entry, fields []zapcore.Field) error {
	line := logLine{message: e.Message, at: e.Time, fields: slices.Concat(r.fields, fields)}
	switch tag, hasTag := notice.TagOf(fields); {
	case !hasTag:
		if e.Level >= zapcore.WarnLevel {
			r.page.showLogged(notice.Undeclared, &line)
		}
	case tag.IsEnd:
		r.page.endLogged(tag.Kind, &line)
	case !tag.IsShown && tag.Kind.Level != notice.LogOnly:
		r.page.showLogged(tag.Kind, &line)
	}
	return nil
}

// logLine is one entry of the log.
type logLine struct {
	message string
	at      time.Time
	fields  []zapcore.Field
}

// text returns a field as text, or "". The page shows only the fields that it asks for by name: others may have
// the names of users.
func (l *logLine) text(key string) string {
	encoded := zapcore.NewMapObjectEncoder()
	for _, f := range l.fields {
		if f.Key == key {
			f.AddTo(encoded)
		}
	}
	text, _ := encoded.Fields[key].(string)
	return shortened(text)
}

// logSubject is what tells the warnings of one kind apart.
type logSubject struct{ clientID, host, topic, setting string }

func (l *logLine) subject() logSubject {
	host, _, _ := net.SplitHostPort(l.text("client")) // each connection has another port
	return logSubject{clientID: l.text("client_id"), host: host, topic: l.text("topic"), setting: l.text("setting")}
}

// sign returns the sign for a warning of kind k.
func (l *logLine) sign(k *notice.Kind, about logSubject) sign {
	fact, advice, _ := strings.Cut(shortened(l.message), "; ")
	one := newSign(k, Subject{})
	one.what, one.since, one.last = fact, l.at, l.at
	if at, err := time.Parse(time.RFC3339, l.text("noticed_at")); err == nil { // perhaps by another process
		one.since, one.last = at, at
	}
	if one.remedy == "" {
		one.remedy = k.Advice(advice)
	}
	var details []string
	if about.host != "" && about.clientID == "" {
		details = append(details, "from "+about.host)
	}
	if _, reason, hasReason := strings.Cut(fact, ": "); k.Title != "" && hasReason {
		details = append(details, reason)
	}
	if k.Title != "" {
		one.what = k.Title
	}
	if err := l.text("error"); err != "" {
		details = append(details, err)
	}
	if k.NeedsClientID && about.clientID == "" {
		one.level = notice.Info
	}
	one.Subject = Subject{ClientID: about.clientID, Topic: about.topic, Detail: shortened(strings.Join(details, ": "))}
	return one
}

// showLogged shows a warning from the log, or renews it.
func (w *Warnings) showLogged(k *notice.Kind, line *logLine) {
	about := line.subject()
	one := line.sign(k, about)
	if k == notice.Undeclared { // these are told apart by their text
		about.setting = one.what
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.logged == nil {
		w.logged = make(map[*notice.Kind]map[logSubject]sign)
	}
	if w.logged[k] == nil {
		w.logged[k] = make(map[logSubject]sign)
	}
	known := w.logged[k]
	if old, isKnown := known[about]; isKnown {
		one.since = old.since
	} else if len(known) == maxSubjects { // clients choose their names, so the oldest makes room
		oldest := slices.MinFunc(slices.Collect(maps.Keys(known)), func(a, b logSubject) int { return known[a].last.Compare(known[b].last) })
		delete(known, oldest)
	}
	known[about] = one
}

// endLogged removes the warning that a line has ended.
func (w *Warnings) endLogged(k *notice.Kind, line *logLine) {
	about := line.subject()
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.logged[k], about)
}
