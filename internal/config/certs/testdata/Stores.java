import java.io.File;
import java.io.FileOutputStream;
import java.security.KeyStore;
import java.util.Collections;

/** Writes stores in which a key has a password of its own. keytool can't do that for PKCS12. */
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
    for (String kind : new String[] {"PKCS12:p12", "JKS:jks"}) {
      KeyStore two = KeyStore.getInstance(new File("two-keys.jks"), password);
      KeyStore mixed = KeyStore.getInstance(kind.split(":")[0]);
      mixed.load(null, null);
      for (String alias : Collections.list(two.aliases())) {
        char[] own = alias.equals("leaf") ? password : "for-the-key".toCharArray();
        mixed.setKeyEntry(alias, two.getKey(alias, password), own, two.getCertificateChain(alias));
      }
      try (var out = new FileOutputStream("mixed-passwords." + kind.split(":")[1])) {
        mixed.store(out, password);
      }
    }
  }
}
