#!/bin/sh
# Prints the man page, from what the program $1 and the documentation say.
set -eu
cd "$(dirname "$0")/.."
program=$1

# In a man page, "-" is a hyphen, and "\-" the sign for flags.
escape() { sed 's/\\/\\e/g; s/-/\\-/g'; }

cat <<END
.TH ONCEGATE 1 "$(date -u -d "@$SOURCE_DATE_EPOCH" +%F)" "Oncegate $VERSION"
.nh
.SH NAME
oncegate \- idempotence in front of a Kafka cluster
.SH SYNOPSIS
.B oncegate
[\fIcommand\fR [\fIflags\fR]]
.SH DESCRIPTION
Oncegate is a proxy that runs between an application and its Kafka cluster.
When an acknowledgement gets lost, a producer sends its messages again.
Oncegate recognises these retries, so that each message is stored once.
.SH COMMANDS
END
"$program" help | escape | sed -n 's/^  \([a-z ]*[a-z]\)   *\(.*\)/.TP\n.B \1\n\2/p'
for command in $("$program" help | sed -n 's/^  oncegate \([a-z][a-z]*\)  .*/\1/p'); do
  flags=$("$program" "$command" -h 2>&1 | escape | sed -n 's/^  \\-\([^ ]*\) *\(.*\)/.TP\n\\fB\\-\\-\1\\fR \\fI\2\\fR/p; s/^ *\t//p')
  [ -z "$flags" ] || printf '.SH FLAGS OF ONCEGATE %s\n%s\n' "$(echo "$command" | tr a-z A-Z)" "$flags"
done
printf '.SH RULES\n.nf\n'
"$program" help rules | escape | sed "s/'/\\\\(aq/g"
printf '.fi\n.SH ENVIRONMENT\n'
# Of a link, only the text stays.
sed 's/\[\([^]]*\)\]([^)]*)/\1/g' docs/reference/settings.md | escape | awk -F ' *[|] *' '/settings:begin/, /settings:end/ {
  gsub("`", "")
  if ($2 ~ /^[A-Z_]+$/) print ".TP\n.B " $2 "\n" $5 ".\nAccepted: " $4 "." ($3 ? "\nDefault: " $3 "." : "")
}'
cat <<'END'
.SH EXIT STATUS
.TP
.B oncegate
0: it has ended after a signal; 1: it could not start or drain; 2: the settings are wrong.
END
# A command's help has a sentence about its exit codes, which may take several lines.
for command in config check audit find conflicts restore; do
  printf '.TP\n.B oncegate %s\n' "$command"
  "$program" help "$command" | sed -n '/^Exit code 0/,/^$/p' | tr '\n' ' ' | sed 's/^Exit code //; s/\. .*/./' | escape
  echo
done
cat <<'END'
.SH EXAMPLES
.PP
Examine the cluster before the first start:
.IP
.nf
oncegate check kafka \-\-brokers kafka\-1:9092
.fi
.PP
Start Oncegate. Then set the producer's bootstrap server to 127.0.0.1:9092, and open http://127.0.0.1:9191/:
.IP
.nf
STATE_DIR=/var/lib/oncegate oncegate \-\-brokers kafka\-1:9092
.fi
.PP
Use the TLS settings and the login of a client.properties:
.IP
.nf
oncegate \-\-brokers kafka\-1:9093 \-\-command\-config client.properties
.fi
.PP
Count the payments that a topic has twice:
.IP
.nf
oncegate audit \-\-brokers kafka\-1:9092 \-\-topic payments \-\-by json:id
.fi
.SH SEE ALSO
The manual is in /usr/share/doc/oncegate/docs, or in the folder docs of the archive.
END
