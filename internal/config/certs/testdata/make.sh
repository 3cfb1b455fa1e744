#!/usr/bin/env bash
# Makes the files in this folder with openssl and keytool. They are for tests only.
# root signs middle, and middle signs leaf, which is for kafka.test. other has nothing to do with them.
set -euo pipefail
cd "$(dirname "$0")"
rm -f ./*.{pem,key,der,jks,p12,jceks,p7b}
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
pw=changeit

issue() { # name, then arguments for openssl req
  openssl req -x509 -days 36500 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" \
    -keyout "$work/$1.key" -out "$work/$1.pem" "${@:2}" 2>/dev/null
}
issue root
issue other
issue middle -CA "$work/root.pem" -CAkey "$work/root.key"
issue leaf -CA "$work/middle.pem" -CAkey "$work/middle.key" -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:kafka.test
cp "$work"/{root.pem,other.pem,leaf.key} .
cat "$work"/{leaf,middle}.pem >chain.pem

openssl x509 -in root.pem -outform DER -out root.der
openssl crl2pkcs7 -nocrl -certfile root.pem -out root.p7b
encrypt() { openssl pkcs8 -topk8 -in leaf.key -passout "pass:$pw" -out "$@"; }
encrypt aes.key -v2 aes-256-cbc
encrypt aes.der -v2 aes-128-cbc -outform DER
encrypt sha512.key -v2 aes-256-cbc -v2prf hmacWithSHA512
encrypt des3.key -v2 des3
encrypt scrypt.key -scrypt -scrypt_N 1024
encrypt pbe.key -v1 PBE-SHA1-3DES
encrypt md5.key -v1 PBE-MD5-DES -provider legacy -provider default
openssl ec -in leaf.key -aes256 -passout "pass:$pw" -out traditional.key 2>/dev/null
openssl ec -in leaf.key -des3 -passout "pass:$pw" -out traditional-des3.key 2>/dev/null

pack() { openssl pkcs12 -export -name leaf -inkey leaf.key -in chain.pem -certfile root.pem -out "$@"; }
pack openssl.p12 -passout "pass:$pw"
pack legacy.p12 -passout "pass:$pw" -legacy
pack open.p12 -passout pass:
openssl pkcs12 -export -nokeys -in root.pem -passout "pass:$pw" -out trust-openssl.p12
openssl pkcs12 -in openssl.p12 -passin "pass:$pw" -passout "pass:$pw" -out bundle.pem
openssl pkcs12 -export -name second -inkey "$work/other.key" -in other.pem -passout "pass:$pw" -out "$work/other.p12"

key() { keytool -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC -J-Dfile.encoding=UTF-8 -noprompt "$@" 2>/dev/null; }
trust() { key -importcert -keystore "$1" -storetype "$2" -alias "$3" -file "$3.pem" -storepass "$pw"; }
import() { key -importkeystore -srcstorepass "$pw" -srckeystore "$1" -destkeystore "$2" -deststoretype "$3" "${@:4}"; }
trust trust.jks JKS root
trust trust.p12 PKCS12 root
trust trust.jceks JCEKS root
import openssl.p12 keys.jks JKS -deststorepass "$pw"
import openssl.p12 two-passwords.jks JKS -deststorepass "$pw" -srcalias leaf -destkeypass for-the-key
LC_ALL=C.UTF-8 import openssl.p12 umlaut.jks JKS -deststorepass 'geändert' -srcalias leaf -destkeypass 'geändert'
cp keys.jks two-keys.jks
import "$work/other.p12" two-keys.jks JKS -deststorepass "$pw"
# One store for both uses: a key, and a trusted CA that is not the key's.
trust both.p12 PKCS12 other
import openssl.p12 both.p12 PKCS12 -deststorepass "$pw"
cp keys.jks both.jks
trust both.jks JKS other
import two-keys.jks two-keys.p12 PKCS12 -deststorepass "$pw"
# Stores without a checksum.
pack nomac.p12 -passout "pass:$pw" -nomac -certpbe aes-256-cbc
pack plain-nomac.p12 -passout pass: -nomac -keypbe NONE -certpbe NONE
openssl pkcs12 -export -nokeys -in root.pem -passout "pass:$pw" -nomac -certpbe aes-256-cbc -out trust-nomac.p12
import openssl.p12 java-nomac.p12 PKCS12 -deststorepass "$pw" -J-Dkeystore.pkcs12.macAlgorithm=NONE -J-Dkeystore.pkcs12.certProtectionAlgorithm=NONE
# Certificates with OpenSSL's trust settings.
openssl x509 -in root.pem -addtrust serverAuth -setalias root -out trusted.pem
openssl x509 -in root.pem -addtrust clientAuth -out for-clients.pem
{ openssl x509 -in root.pem -addreject serverAuth; openssl x509 -in other.pem -trustout; } >distrusted.pem
# A store with a key for each purpose.
for use in client server; do
  keytool -genkeypair -keystore purposes.p12 -storepass "$pw" -alias "$use" -dname "CN=$use" -keyalg EC -validity 36500 -ext "eku=${use}Auth"
done
java Stores.java "$pw"
openssl pkcs8 -topk8 -in leaf.key -v2 aes-256-cbc -iter 5000001 -passout "pass:$pw" -out slow.key
# Stores with an old CA, whose serial number is negative.
issue old -set_serial -5
cp "$work/old.pem" .
for kind in JKS:jks PKCS12:p12; do
  trust "old.${kind#*:}" "${kind%:*}" old
  trust "old.${kind#*:}" "${kind%:*}" root
done
chmod 644 ./*.{pem,key,der,jks,p12,jceks,p7b}
