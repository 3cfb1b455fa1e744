import java.io.File;
import java.io.FileOutputStream;
import java.security.KeyStore;

/** Writes a PKCS12 store whose key has a password of its own. keytool can't do that. */
public final class Stores {
  private Stores() {}

  public static void main(String[] args) throws Exception {
    char[] password = args[0].toCharArray();
    KeyStore from = KeyStore.getInstance(new File("keys.jks"), password);
    KeyStore to = KeyStore.getInstance("PKCS12");
    to.load(null, null);
    to.setKeyEntry(
        "leaf",
        from.getKey("leaf", password),
        "for-the-key".toCharArray(),
        from.getCertificateChain("leaf"));
    try (var out = new FileOutputStream("two-passwords.p12")) {
      to.store(out, password);
    }
  }
}
