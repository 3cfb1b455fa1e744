package notice

import (
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// Severity is the level of a kind's line in the log.
type Severity int8

// The severities.
const (
	AsWarning Severity = iota
	AsError            // such as a setting that has no effect
	AsInfo             // neither a loss nor an unwanted duplicate
)

var logLevels = [...]zapcore.Level{AsWarning: zap.WarnLevel, AsError: zap.ErrorLevel, AsInfo: zap.InfoLevel}

// Tag tells the status page, which reads the log, what a line is about. It travels in a field that is not printed.
type Tag struct {
	Kind    *Kind
	IsShown bool // the line's writer has put it on the page itself
	IsEnd   bool // the line says that the cause is gone
}

func (tag Tag) field() zap.Field {
	return zap.Field{Key: "notice", Type: zapcore.SkipType, Interface: tag}
}

// TagOf returns the tag among a line's fields.
func TagOf(fields []zap.Field) (tag Tag, found bool) {
	for _, f := range fields {
		if tag, found = f.Interface.(Tag); found {
			break
		}
	}
	return tag, found
}

// Log gives the warning. The page tells its subjects apart by the fields client, client_id, topic and setting.
func (k *Kind) Log(log *zap.Logger, fields ...zap.Field) { k.LogWith(log, "", fields...) }

// LogWith is Log for a text with a variable part.
func (k *Kind) LogWith(log *zap.Logger, value string, fields ...zap.Field) {
	log.Log(logLevels[k.Logged], k.With(value), append(fields, Tag{Kind: k}.field())...)
}

// LogShown is LogWith for a caller that has put the notice on the page itself.
func (k *Kind) LogShown(log *zap.Logger, value string, fields ...zap.Field) {
	log.Log(logLevels[k.Logged], k.With(value), append(fields, Tag{Kind: k, IsShown: true}.field())...)
}

// Ended returns the field for a line that ends the warning about the same subject.
func (k *Kind) Ended() zap.Field { return Tag{Kind: k, IsEnd: true}.field() }

// Error is an error that has its own kind of warning.
type Error struct {
	Kind  *Kind
	Value string
}

func (e *Error) Error() string { return e.Kind.With(e.Value) }
