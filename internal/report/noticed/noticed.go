// Package noticed marks the log lines of notices.
package noticed

import "go.uber.org/zap/zapcore"

// Field marks a warning that its writer has also put on the status page. The page makes a notice of each
// warning without it. The field is not printed.
var Field = zapcore.Field{Key: "noticed", Type: zapcore.SkipType}
