package identity

// Why says why a record has no id.
type Why uint8

// The reasons.
const (
	Found         Why = iota // it has one
	Missing                  // there is no such header or field
	Empty                    // it is null or empty
	NoValue                  // the value is null or empty, so it has no fields
	Unreadable               // the value is not in the format
	Ambiguous                // a name on the path comes twice
	TooLarge                 // beyond a limit of size or depth
	UnknownSchema            // the registry has no schema with the value's id
)

var reasons = [...]struct{ text, remedy string }{
	Found:         {text: "is there"},
	Missing:       {text: "is missing"},
	Empty:         {text: "is null or empty"},
	NoValue:       {text: "is missing, since the value is null or empty"},
	Unreadable:    {text: "can't be read, since the value is not in that format"},
	Ambiguous:     {text: "is there twice"},
	TooLarge:      {text: "can't be read, since the value is too large or too deep"},
	UnknownSchema: {text: "can't be read, since the registry has no such Avro schema"},
}

// String returns the end of a sentence that begins with a part.
func (w Why) String() string { return reasons[w].text }

// Remedy says what to do if the reason lies in a format or a registry. Otherwise it returns "".
func (w Why) Remedy() string { return reasons[w].remedy }

// Lack says why a record has no id. It is zero if the record has one.
type Lack struct {
	Part string // the first one that can't be read
	Why  Why
}

// String returns a phrase such as "json:id is missing". It has nothing from the record.
func (l Lack) String() string { return l.Part + " " + l.Why.String() }
