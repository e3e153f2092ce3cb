import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.TableEnvironment;

/**
 * Runs Flink SQL scripts one after another in this JVM. The arguments are Flink's settings, as KEY=VALUE.
 *
 * <p>Each line of input is the path of a script, or "collect" for a garbage collection. The reply is "done", or the cause of a failure.
 */
public class Jobs {
    public static void main(String[] arguments) throws Exception {
        Configuration settings = new Configuration();
        for (String argument : arguments) {
            String[] parts = argument.split("=", 2);
            settings.setString(parts[0], parts[1]);
        }

        BufferedReader requests = new BufferedReader(new InputStreamReader(System.in));
        for (String request = requests.readLine(); request != null; request = requests.readLine()) {
            System.out.println(reply(request, settings));
        }
        System.exit(0);
    }

    private static String reply(String request, Configuration settings) {
        if (request.equals("collect")) {
            System.gc();
            return "done";
        }

        try {
            TableEnvironment tables = TableEnvironment.create(new Configuration(settings));
            for (String statement : Files.readString(Path.of(request)).split(";\n")) {
                tables.executeSql(statement).await();
            }
            return "done";
        } catch (Exception failure) {
            failure.printStackTrace();
            return rootCause(failure).toString().replace('\n', ' ');
        }
    }

    private static Throwable rootCause(Throwable failure) {
        return failure.getCause() == null ? failure : rootCause(failure.getCause());
    }
}
