-- An application that both products accept.
SET NAMES utf8mb4;
CREATE DATABASE app CHARSET utf8mb4; USE app;
CREATE USER app@localhost IDENTIFIED BY 'not-a-secret' WITH MAX_USER_CONNECTIONS 7;
GRANT ALL ON app.* TO app@localhost;
CREATE ROLE viewer; GRANT viewer TO app@localhost;
CREATE TABLE users (
  id INT AUTO_INCREMENT PRIMARY KEY,
  name VARCHAR(80) NOT NULL UNIQUE COMMENT 'COLLATE utf8mb4_0900_ai_ci',
  upper_name VARCHAR(80) AS (UPPER(name)) STORED,
  doc JSON COMMENT 'settings',
  city VARCHAR(20) AS (JSON_UNQUOTE(JSON_EXTRACT(doc, '$.city'))) VIRTUAL,
  bio TEXT DEFAULT ('none'),
  picture BLOB,
  flags BIT(3) DEFAULT b'101',
  kind ENUM('a', 'b') DEFAULT 'a',
  age INT DEFAULT -1,
  KEY (city),
  CHECK (age < 200)
);
CREATE TABLE posts (
  id INT PRIMARY KEY,
  author INT,
  body TEXT,
  token CHAR(36) DEFAULT (UUID()),
  day DATE DEFAULT (CURRENT_DATE),
  changed TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3) ON UPDATE CURRENT_TIMESTAMP(3),
  expires DATETIME DEFAULT '2099-01-01',
  hidden INT DEFAULT 4 INVISIBLE,
  size INT AS (LENGTH(body)) STORED,
  FULLTEXT (body),
  FOREIGN KEY (author) REFERENCES users (id) ON DELETE CASCADE,
  CHECK (id > 0),
  CHECK (token REGEXP '^[0-9a-f]')
) CHARSET utf8mb3;
CREATE TABLE log (n INT, what VARCHAR(99)) PARTITION BY RANGE (n)
  (PARTITION low VALUES LESS THAN (9), PARTITION high VALUES LESS THAN MAXVALUE);
CREATE DEFINER = app@localhost TRIGGER noted AFTER INSERT ON users FOR EACH ROW
  INSERT INTO log VALUES (NEW.id, NEW.name);
CREATE FUNCTION first_name() RETURNS VARCHAR(80) READS SQL DATA RETURN (SELECT name FROM users WHERE id = 1);
CREATE PROCEDURE tidy() DELETE FROM log;
CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO CALL tidy();
CREATE DEFINER = app@localhost VIEW authors AS
  SELECT u.name, COUNT(*) n FROM users u JOIN posts p ON p.author = u.id WHERE name = first_name() GROUP BY 1;
INSERT INTO users (name, doc, picture) VALUES
  ('Zoë 😀 ''q'' \\', '{"city": "Köln"}', X'00FF0A27'),
  ('COLLATE utf8mb4_0900_ai_ci ENGINE=Aria', NULL, NULL);
INSERT INTO posts (id, author, body) VALUES (1, 1, 'hello');
