-- An application as it has grown on a MySQL 5.7 with default settings.
CREATE DATABASE clinic CHARACTER SET utf8; USE clinic;
CREATE USER app@localhost IDENTIFIED BY 'not-a-secret'; GRANT ALL ON clinic.* TO app@localhost;
CREATE USER `o'neil`@localhost IDENTIFIED WITH sha256_password BY 'not-a-secret' WITH MAX_USER_CONNECTIONS 7;
CREATE TABLE patients (
  id INT(5) UNSIGNED ZEROFILL AUTO_INCREMENT PRIMARY KEY, name VARCHAR(40), rank TINYINT(1), flags BIT(2) DEFAULT b'1',
  doc JSON, picture BLOB, shouted VARCHAR(40) AS (UPPER(name)), seen TIMESTAMP DEFAULT '2020-01-01 00:00:00');
INSERT INTO patients (name, rank, doc, picture) VALUES ('Zoë', 1, '{"a": [1, "é"]}', X'00FF0A27'), ('NULL', 2, NULL, NULL);
-- under the collation that MySQL 8 prefers, these two are the same
CREATE TABLE streets (name VARCHAR(40) PRIMARY KEY) CHARSET utf8mb4;
INSERT INTO streets VALUES ('Strasse'), ('Straße');
CREATE TABLESPACE shelf ADD DATAFILE 'shelf.ibd';
CREATE TABLE audit (visit INT) TABLESPACE shelf;
CREATE TABLE readings (n INT) ENGINE MyISAM PARTITION BY HASH (n) PARTITIONS 2; INSERT INTO readings VALUES (1), (2);
SET sql_mode = '';
CREATE TABLE visits (id INT(11) AUTO_INCREMENT PRIMARY KEY, patient INT(5) UNSIGNED,
  day DATETIME NOT NULL DEFAULT '0000-00-00 00:00:00', FOREIGN KEY (patient) REFERENCES patients (id));
INSERT INTO visits (patient, day) VALUES (1, DEFAULT), (2, '2019-00-00');
SET sql_mode = DEFAULT;
CREATE DEFINER = app@localhost TRIGGER noted AFTER INSERT ON `visits` FOR EACH ROW INSERT INTO audit VALUES (NEW.id);
CREATE PROCEDURE tally() SELECT COUNT(*) FROM audit;
CREATE FUNCTION scrambled(word TEXT) RETURNS TEXT DETERMINISTIC RETURN HEX(ENCODE(word, 'key'));
CREATE VIEW ranks AS SELECT name, rank FROM patients;
SET sql_mode = 'POSTGRESQL';
CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01 03:00:00' DO CALL tally();
GRANT SELECT (name) ON patients TO `o'neil`@localhost; GRANT EXECUTE ON PROCEDURE tally TO `o'neil`@localhost;
