<?xml version="1.0"?>
<rss version="2.0">
  <channel>
    <title>News</title>
    <link>http://site/</link>
    <item><title>First</title><link>http://site/1</link><description>One</description></item>
  </channel>
</rss>
