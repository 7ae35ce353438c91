import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.StatementSet;
import org.apache.flink.table.api.TableEnvironment;

/** Runs a file of Flink SQL as one job, in this process. Further arguments are NAME=VALUE. */
public class Job {
  public static void main(String[] arguments) throws Exception {
    Configuration configuration = new Configuration();
    for (int number = 1; number < arguments.length; number++) {
      String[] setting = arguments[number].split("=", 2);
      configuration.setString(setting[0], setting[1]);
    }
    TableEnvironment environment = TableEnvironment.create(configuration);
    StatementSet job = environment.createStatementSet();
    for (String statement : Files.readString(Path.of(arguments[0])).strip().split(";")) {
      if (statement.strip().startsWith("INSERT")) {
        job.addInsertSql(statement);
      } else {
        environment.executeSql(statement);
      }
    }
    job.execute().await();
    System.exit(0);
  }
}
