package identity

// Why says why a record has no id.
type Why uint8

// The reasons.
const (
	Found          Why = iota // it has one
	Missing                   // there is no such header or field
	Empty                     // it is null or empty
	NoValue                   // the value is null or empty, so it has no fields
	Unreadable                // the value is not in the format
	Ambiguous                 // a name on the path comes twice
	TooLarge                  // beyond a limit of size or depth
	UnknownSchema             // the registry has no schema with the value's id
	HiddenSchema              // the same, or the user may not read it: the registry does not tell
	UnusableSchema            // the schema is not Avro, is not valid, or is too large
	TwoSchemas                // the value's id may stand for two schemas, and they disagree
	ApicurioID                // only Apicurio has such ids, and the registry's URL is not Apicurio's
	NotFinite                 // it is NaN or Infinity, or holds one
	GlueFraming
	SingleObject
	ContainerFile
	HeaderOrPrefix // a header and the value's prefix name schemas, and it is not clear which one is meant
	RefusedID      // the registry refuses requests for a GUID or a global id
	ReplacedTime   // Kafka has replaced the producer's timestamp
	TwoVersions    // the schema has a type in two versions, and it is not clear which one is meant
	Zero           // the whole id is the number 0; see Unset
	ZeroUUID       // the whole id is a UUID of zeros
)

const useHeader = "send the id in a header, and use header:NAME in the rule"

var reasons = [...]struct{ text, remedy string }{
	Found:         {text: "is there"},
	Missing:       {text: "is missing"},
	Empty:         {text: "is null or empty"},
	Zero:          {text: "is 0, like an id that was never set"},
	ZeroUUID:      {text: "is a UUID of zeros, like an id that was never set"},
	NoValue:       {text: "is missing, since the value is null or empty"},
	Unreadable:    {text: "can't be read, since the value is not in that format"},
	Ambiguous:     {text: "is there twice"},
	TooLarge:      {text: "can't be read, since the value is too large or too deep"},
	UnknownSchema: {text: "can't be read, since the registry has no such Avro schema"},
	HiddenSchema: {
		"can't be read, since the registry has no such schema, or Oncegate's user may not read it",
		"give the registry's user the right to read the topic's subjects, or set SCHEMA_REGISTRY_URL to the registry that the producers use",
	},
	UnusableSchema: {
		"can't be read, since the registry's schema is not Avro, is not valid, or is too large",
		"for JSON Schema use json:PATH in the rule, and for Protobuf protobuf:NUMBERS; or " + useHeader,
	},
	TwoSchemas: {
		"can't be read, since Apicurio's id of 8 bytes may be a global id or a content id, and their schemas disagree",
		"set apicurio.registry.headers.enabled=true in the producers, or " + useHeader,
	},
	ApicurioID: {
		"can't be read, since the record names its schema as only Apicurio does",
		"set SCHEMA_REGISTRY_URL to Apicurio's URL with /apis/ccompat/v7 at its end",
	},
	NotFinite:     {"is NaN or Infinity, or holds one", "give that part a value of its own in every message, or correct the rule"},
	GlueFraming:   {"can't be read, since the value has the framing of the AWS Glue Schema Registry", useHeader},
	SingleObject:  {"can't be read, since the value has Avro's single-object encoding", useHeader},
	ContainerFile: {"can't be read, since the value is an Avro container file", useHeader},
	HeaderOrPrefix: {
		"can't be read, since a header and the value's first bytes may name different schemas",
		"don't copy a header that names a schema from one message to another; or " + useHeader,
	},
	TwoVersions: {
		"can't be read, since its schema refers to two versions of one type, and it is not clear which one the producer has used",
		"let all references of the schema name the same version of each type; or " + useHeader,
	},
	RefusedID: {
		"can't be read, since the registry refuses requests for this kind of schema id",
		"let Oncegate read /schemas/guids in Confluent's registry, or /apis/registry in Apicurio",
	},
	ReplacedTime: {
		"can't be read from the topic, since Kafka has replaced it (LogAppendTime); a running Oncegate still sees the producer's time",
		"to audit such a rule, set message.timestamp.type=CreateTime for the topic",
	},
}

// String returns the end of a sentence that begins with a part.
func (w Why) String() string { return reasons[w].text }

// Remedy returns what to do if the cause is a format or a registry. Otherwise it returns "".
func (w Why) Remedy() string { return reasons[w].remedy }

// IsOfRegistry reports whether another registry, or another login there, may give the record an id.
func (w Why) IsOfRegistry() bool {
	return w == UnknownSchema || w == HiddenSchema || w == UnusableSchema || w == ApicurioID || w == RefusedID
}

// IsRejected reports whether missing=reject refuses a record for this reason. The number 0 may be a true id, such as the
// first of a counter, and its producer could never send that message.
func (w Why) IsRejected() bool { return w != Found && w != Zero }

// Lack says why a record has no id. It is zero if the record has one.
type Lack struct {
	Part string // the first one that can't be read
	Why  Why
}

// String returns a phrase such as "json:id is missing". It has nothing from the record.
func (l Lack) String() string { return l.Part + " " + l.Why.String() }
