// The row of spymemcached, for takeover_clients.py, which puts the calls of the table at SETTINGS.
import net.spy.memcached.AddrUtil;
import net.spy.memcached.ConnectionFactoryBuilder;
import net.spy.memcached.FailureMode;
import net.spy.memcached.MemcachedClient;

public class Spy {
    public static void main(String[] args) throws Exception {
        MemcachedClient cache = new MemcachedClient(
            new ConnectionFactoryBuilder()/* SETTINGS */.setOpTimeout(60000).setDaemon(true).build(),
            AddrUtil.getAddresses(args[1]));
        for (int i = 0; i < 100; i++) {
            cache.set(args[0] + i, 0, "value").get();
        }
        System.out.println("stored");
        System.in.read();
        for (int i = 0; i < 100; i++) {
            try {
                cache.delete(args[0] + i).get();
            } catch (java.util.concurrent.ExecutionException | RuntimeException error) {
                System.err.println(error);
            }
        }
    }
}
